// Reads codes from a camera, from a photo, and from a scanner that types.

const FRAME_MS = 120;
// Larger pictures take longer, and the moiré of a screen hides the code in them.
const SIDES = [1280, 640];
// A scanner types faster. Keys before such a pause are not a part of the code.
const TYPING_PAUSE_MS = 1000;
// The compiler must not check this file of others.
const DECODER = './vendor-qr-decode.js';

// Browsers offer a camera stream only over HTTPS and on this machine.
export const hasCamera = () => Boolean(navigator.mediaDevices?.getUserMedia);

async function nativeReader() {
  const Detector = globalThis['BarcodeDetector'];
  const known = (await Detector?.getSupportedFormats().catch(() => [])) ?? [];
  if (!known.includes('qr_code')) return undefined;
  const formats = ['qr_code', 'code_128'].filter((format) => known.includes(format));
  const detector = new Detector({ formats });
  return { readsBarcodes: formats.length > 1, read: async (canvas) => (await detector.detect(canvas))[0]?.rawValue };
}

async function ownReader() {
  const { decodeQR } = await import(DECODER);
  const pixelsOf = (canvas) => canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height);
  return { readsBarcodes: false, read: async (canvas) => decodeQR(pixelsOf(canvas), { timeLimit: 100 }) };
}

const loadReader = async () => (await nativeReader()) ?? ownReader();

const canvas = document.createElement('canvas');

async function readPicture(reader, picture, width, height) {
  for (const side of SIDES) {
    const scale = Math.min(1, side / Math.max(width, height));
    Object.assign(canvas, { width: Math.round(width * scale), height: Math.round(height * scale) });
    canvas.getContext('2d', { willReadFrequently: true })?.drawImage(picture, 0, 0, canvas.width, canvas.height);
    // A reader throws if it finds no code.
    const text = await reader.read(canvas).catch(() => undefined);
    if (text?.trim()) return text.trim();
  }
  return undefined;
}

// Returns nothing if the file is no picture, or has no code.
export async function readPhoto(file) {
  try {
    const photo = await createImageBitmap(file);
    return await readPicture(await loadReader(), photo, photo.width, photo.height);
  } catch {
    return undefined;
  }
}

// Shows the rear camera in `video`, and reports each code that it sees. Returns a function that turns the camera off.
export function watchCamera(video, { onReady, onCode, onFailure }) {
  let stream;
  let isStopped = false;
  const stop = () => {
    isStopped = true;
    stream?.getTracks().forEach((track) => track.stop());
  };
  const watch = async () => {
    stream = await navigator.mediaDevices.getUserMedia({ video: { facingMode: 'environment', width: 1280 } });
    if (isStopped) return;
    video.srcObject = stream;
    const [reader] = await Promise.all([loadReader(), video.play()]);
    if (!isStopped) onReady(reader);
    while (!isStopped) {
      const code = video.videoWidth && (await readPicture(reader, video, video.videoWidth, video.videoHeight));
      if (code && !isStopped) onCode(code);
      await new Promise((resolve) => setTimeout(resolve, FRAME_MS));
    }
  };
  watch()
    .catch(() => isStopped || onFailure())
    .finally(stop);
  return stop;
}

// With a Korean keyboard layout, the keys of a scanner arrive as Hangul.
function characterOf({ key, code, shiftKey }) {
  if (/^[ -~]$/.test(key)) return key;
  const letter = /^Key([A-Z])$/.exec(code)?.[1] ?? '';
  return shiftKey ? letter : letter.toLowerCase();
}

// Reports what is typed outside of fields and ends with Enter or Tab.
export function watchKeys(onCode) {
  let typed = '';
  let typedAt = 0;
  addEventListener('keydown', (event) => {
    const isInField = document.activeElement?.matches('input:not([type=file])');
    if (isInField || event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.timeStamp - typedAt > TYPING_PAUSE_MS) typed = '';
    typedAt = event.timeStamp;
    const isEnd = event.key === 'Enter' || event.key === 'Tab';
    if (!isEnd) typed = (typed + characterOf(event)).trimStart();
    if (!typed) return;
    // The Enter of a scanner must not press the button that has the focus.
    event.preventDefault();
    if (!isEnd) return;
    onCode(typed.trim());
    typed = '';
  });
}
