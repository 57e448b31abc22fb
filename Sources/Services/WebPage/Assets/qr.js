// QR codes (ISO/IEC 18004) in byte mode, with error correction level L and mask 0. They are made in
// the browser, because they contain a guest's private key.
//
// 1. The text is padded to the data codewords of the smallest version that holds it.
// 2. Each block of data gets its Reed-Solomon codewords, and the blocks are interleaved.
// 3. The function patterns are drawn, and the codewords fill the remaining modules.

/** A few versions are enough. `checks` counts the error correction codewords of one block. */
const versions = [
  { number: 10, data: 274, blocks: 4, checks: 18, alignment: [6, 28, 50] },
  { number: 13, data: 428, blocks: 4, checks: 26, alignment: [6, 34, 62] },
  { number: 18, data: 721, blocks: 6, checks: 30, alignment: [6, 30, 56, 82] },
  { number: 25, data: 1276, blocks: 12, checks: 26, alignment: [6, 32, 58, 84, 110] },
];
/** Level L and mask 0, with their BCH code. */
const formatBits = 0b111011111000100;

/** @typedef {typeof versions[0]} Version */

/**
 * @param {string} text
 * @returns {boolean[][] | undefined} rows of modules, `true` for dark; nothing if the text is too long
 */
export function qrCode(text) {
  const bytes = [...new TextEncoder().encode(text)];
  const version = versions.find(({ data }) => bytes.length + 3 <= data);
  if (!version) return undefined;
  // The mode and the terminator have four bits each, so every byte straddles two codewords.
  const shifted = [0b0100, bytes.length >> 8, bytes.length & 255, ...bytes, 0];
  const data = shifted.slice(1).map((byte, index) => (shifted[index] << 4 | byte >> 4) & 255);
  for (let index = 0; data.length < version.data; index += 1) data.push(index % 2 ? 0x11 : 0xec);
  return draw(interleave(data, version), version);
}

/** @param {number[]} data @param {Version} version */
function interleave(data, version) {
  // Rounding down leaves the longer blocks for last.
  const blocks = Array.from({ length: version.blocks }, (_, index) =>
    data.splice(0, Math.floor(data.length / (version.blocks - index))));
  /** @param {number[][]} rows */
  const byColumn = (rows) => rows[rows.length - 1].flatMap((_, column) =>
    rows.flatMap((row) => row.slice(column, column + 1)));
  return [...byColumn(blocks), ...byColumn(blocks.map((block) => checkWords(block, version.checks)))];
}

/** @param {number[]} block @param {number} count */
function checkWords(block, count) {
  let generator = [1];
  for (let root = 1; generator.length <= count; root = multiply(root, 2)) {
    generator = [...generator, 0].map((term, index, terms) => term ^ multiply(terms[index - 1] ?? 0, root));
  }
  const rest = [...block, ...new Array(count).fill(0)];
  block.forEach((_, start) => {
    const factor = rest[start];
    generator.forEach((term, index) => { rest[start + index] ^= multiply(term, factor); });
  });
  return rest.slice(block.length);
}

/**
 * Multiplies in GF(256).
 * @param {number} a @param {number} b
 */
function multiply(a, b) {
  let product = 0;
  for (; b; b >>= 1, a = a & 128 ? a << 1 ^ 0x11d : a << 1) if (b & 1) product ^= a;
  return product;
}

/** @param {number[]} codewords @param {Version} version */
function draw(codewords, version) {
  const modules = functionPatterns(version);
  const size = modules.length;
  let bit = 0;
  let isUpward = true;
  // Two columns at a time from the right, skipping the timing pattern.
  for (let right = size - 1; right > 0; right -= right === 8 ? 3 : 2, isUpward = !isUpward) {
    for (let step = 0; step < 2 * size; step += 1) {
      const [x, y] = [right - step % 2, isUpward ? size - 1 - (step >> 1) : step >> 1];
      if (modules[y][x] !== undefined) continue;
      modules[y][x] = isSet(codewords[bit >> 3] ?? 0, 7 - bit % 8) !== ((x + y) % 2 === 0);
      bit += 1;
    }
  }
  return modules;
}

/**
 * Leaves the data modules undefined.
 * @param {Version} version @returns {boolean[][]}
 */
function functionPatterns({ number, alignment }) {
  const size = 17 + 4 * number;
  const modules = Array.from({ length: size }, () => new Array(size));
  /** @param {number} x @param {number} y @param {boolean[]} rings from the center outward */
  const square = (x, y, rings) => modules.forEach((row, rowIndex) => {
    for (let column = 0; column < size; column += 1) {
      row[column] = rings[Math.max(Math.abs(column - x), Math.abs(rowIndex - y))] ?? row[column];
    }
  });
  for (const [x, y] of [[3, 3], [size - 4, 3], [3, size - 4]]) square(x, y, [true, true, false, true, false]);
  for (const x of alignment) {
    for (const y of alignment) if (modules[y][x] === undefined) square(x, y, [true, false, true]);
  }
  for (let index = 8; index < size - 8; index += 1) modules[6][index] = modules[index][6] = index % 2 === 0;

  const lines = [0, 1, 2, 3, 4, 5, 7, 8];
  for (let index = 0; index < 15; index += 1) {
    const value = isSet(formatBits, index);
    if (index < 8) modules[lines[index]][8] = modules[8][size - 1 - index] = value;
    else modules[8][lines[14 - index]] = modules[size - 15 + index][8] = value;
  }
  modules[size - 8][8] = true;

  let remainder = number << 12;
  for (let shift = 5; shift >= 0; shift -= 1) if (isSet(remainder, shift + 12)) remainder ^= 0x1f25 << shift;
  for (let index = 0; index < 18; index += 1) {
    const [near, far] = [Math.floor(index / 3), size - 11 + index % 3];
    modules[near][far] = modules[far][near] = isSet(number << 12 | remainder, index);
  }
  return modules;
}

/** @param {number} value @param {number} bit */
function isSet(value, bit) {
  return (value >> bit & 1) === 1;
}
