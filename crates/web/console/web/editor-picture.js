// Makes a picture small enough for the server. Drawing it anew also drops what a camera has noted, such as the place.
import { api } from './api.js';
import { refusal } from './editor-save.js';

const MOST_BYTES = 512 * 1024;
// A logo keeps its transparency.
const FORMATS = { picture: { type: 'image/jpeg', side: 1600 }, logo: { type: 'image/png', side: 400 } };

function encode(bitmap, type, side) {
  const scale = Math.min(1, side / Math.max(bitmap.width, bitmap.height));
  const [width, height] = [bitmap.width, bitmap.height].map((length) => Math.max(1, Math.round(length * scale)));
  const canvas = Object.assign(document.createElement('canvas'), { width, height });
  const context = /** @type {CanvasRenderingContext2D} */ (canvas.getContext('2d'));
  if (type === 'image/jpeg') {
    context.fillStyle = '#fff';
    context.fillRect(0, 0, width, height);
  }
  context.imageSmoothingQuality = 'high';
  context.drawImage(bitmap, 0, 0, width, height);
  return new Promise((resolve) => canvas.toBlob(resolve, type, 0.85));
}

// Returns the id of the picture. `name` is `picture` or `logo`.
export async function uploadPicture(name, file) {
  const bitmap = await createImageBitmap(file).catch(() => Promise.reject(refusal(name)));
  const { type, side } = FORMATS[name];
  let body = await encode(bitmap, type, side);
  for (let scale = 0.8; body.size > MOST_BYTES; scale *= 0.8) body = await encode(bitmap, type, side * scale);
  return (await api('pictures', { method: 'POST', body })).id;
}
