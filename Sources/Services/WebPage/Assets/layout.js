// Positions for the picture of the mesh. They depend only on the number of machines and the width,
// so nothing moves when a machine fails or its latency changes.

/** @typedef {{x: number, y: number}} Point relative to the center, in pixels */
/** @typedef {{height: number, radius: number, isRing: boolean, labelWidth: number, points: Point[]}} Layout */

/** The width that a name and a latency need. */
const labelWidth = 84;

/**
 * Places `count` peers clockwise from the top.
 * @param {number} count @param {number} width @returns {Layout}
 */
export function layOut(count, width) {
  const height = width < 480 ? 400 : 460;
  const rx = Math.min(width / 2 - labelWidth / 2 - 6, 300);
  const ry = height / 2 - 62;
  if (count > Math.PI * (rx + ry) / labelWidth) return lattice(count, width, height);
  const points = Array.from({ length: count }, (_, index) => {
    // The half step puts two peers left and right, where there is most room.
    const angle = 2 * Math.PI * (index + 0.5) / count;
    return { x: Math.round(rx * Math.sin(angle)), y: Math.round(-ry * Math.cos(angle)) };
  });
  return { height, radius: 17, isRing: true, points, labelWidth: width < 480 ? labelWidth + 12 : 140 };
}

/**
 * Fills an ellipse with the widest hexagonal lattice that has enough points. Machines with similar
 * names form a sector.
 * @param {number} count @param {number} width @param {number} height @returns {Layout}
 */
function lattice(count, width, height) {
  for (let spacing = 150; ; spacing *= 0.97) {
    const hasLabels = spacing > labelWidth;
    // Names need wide columns.
    const rowHeight = spacing * (hasLabels ? 0.5 : 0.866);
    const rx = Math.max(width / 2 - spacing / 2 - 4, 60);
    const ry = height / 2 - (hasLabels ? 34 : 16);
    /** @param {Point} point */
    const distance = ({ x, y }) => Math.hypot(x / rx, y / ry);
    const points = [];
    const rows = Math.floor(ry / rowHeight);
    const columns = Math.ceil(rx / spacing);
    for (let row = -rows; row <= rows; row += 1) {
      for (let column = -columns; column <= columns; column += 1) {
        const point = { x: (column + (row & 1) / 2) * spacing, y: row * rowHeight };
        if (distance(point) <= 1 && Math.hypot(point.x, point.y) > (hasLabels ? 72 : 56)) points.push(point);
      }
    }
    if (points.length < count) continue;
    return {
      height,
      radius: Math.min(spacing * 0.3, 10),
      isRing: false,
      labelWidth: hasLabels ? spacing : 0,
      points: points.sort((a, b) => distance(a) - distance(b)).slice(0, count)
        .sort((a, b) => Math.atan2(-a.x, a.y) - Math.atan2(-b.x, b.y)),
    };
  }
}

/**
 * Returns the control point of a curve between two machines of a ring. The curve bends inward, past
 * the machines in between, but keeps its distance from the center.
 * @param {Point} start @param {Point} end @returns {Point}
 */
export function bend(start, end) {
  const middle = { x: (start.x + end.x) / 2, y: (start.y + end.y) / 2 };
  const distance = Math.hypot(middle.x, middle.y);
  const direction = distance > 1 ? middle : { x: -start.y, y: start.x };
  const scale = Math.max(0.6 * distance, 150 - distance) / Math.hypot(direction.x, direction.y);
  return { x: direction.x * scale, y: direction.y * scale };
}
