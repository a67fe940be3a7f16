// Makes a picture small enough for the server. Drawing it anew also drops what a camera has noted, such as the place.
import { api } from './api.js';
import { refusal } from './editor-save.js';

const MOST_BYTES = 960 * 1024;
// A larger canvas can stay blank without an error. Safari on iOS limits the area, and Firefox the height.
const CANVAS = { pixels: 4096 * 4096, height: 32_767 };
// The page scrolls, so only the width decides how sharp a picture is. Below 780 pixels, text blurs on a phone.
const FORMATS = {
  picture: { type: 'image/jpeg', widths: [1600, 1080, 780], qualities: [0.85, 0.7, 0.55, 0.4] },
  // A logo keeps its transparency.
  logo: { type: 'image/png', widths: [400, 200], qualities: [1] },
};

/** Returns nothing if a browser may not have a canvas of that size. @param {ImageBitmap} bitmap @param {string} type @param {number} width */
function draw(bitmap, type, width) {
  const height = Math.ceil((bitmap.height * width) / bitmap.width);
  if (height > CANVAS.height || width * height > CANVAS.pixels) return undefined;
  const context = Object.assign(document.createElement('canvas'), { width, height }).getContext('2d');
  if (!context) return undefined;
  if (type === 'image/jpeg') {
    context.fillStyle = '#fff';
    context.fillRect(0, 0, width, height);
  }
  context.imageSmoothingQuality = 'high';
  context.drawImage(bitmap, 0, 0, width, height);
  return context.canvas;
}

/** Returns the widest encoding that fits, if any does. @param {ImageBitmap} bitmap @param {typeof FORMATS.picture} format */
async function encode(bitmap, { type, widths, qualities }) {
  for (const width of new Set(widths.map((most) => Math.min(most, bitmap.width)))) {
    const canvas = draw(bitmap, type, width);
    if (!canvas) continue;
    for (const quality of qualities) {
      /** @type {Blob | null} */
      const blob = await new Promise((resolve) => canvas.toBlob(resolve, type, quality));
      if (blob && blob.size <= MOST_BYTES) return blob;
    }
  }
  return undefined;
}

/** Returns the id of the picture. @param {keyof typeof FORMATS} name @param {Blob} file */
export async function uploadPicture(name, file) {
  const bitmap = await createImageBitmap(file).catch(() => Promise.reject(refusal(name)));
  const body = await encode(bitmap, FORMATS[name]).finally(() => bitmap.close());
  if (!body) throw refusal(name, 'picture_too_large');
  return (await api('pictures', { method: 'POST', body })).id;
}
