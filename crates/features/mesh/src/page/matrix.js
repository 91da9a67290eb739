// Draws zones against zones: a grid with numbers for a few, and a picture for many.

import { addressOf, go } from './address.js';
import { element, milliseconds, number } from './text.js';

/** @typedef {{ zone: string, name: string, hosts: number }} Zone */
/** @typedef {{ row: number, column: number, pairs: number, loss: number, delay_seconds: ?number, usual_delay_seconds: ?number }} Cell */
/** @typedef {{ group: string, target: string }} Host */
/** @typedef {{ rows: Zone[], columns: Zone[], cells: Cell[], loss_threshold: number,
 *     agents: { reporting: number, silent: number, passive: number, refusing: number },
 *     pairs: { from: Host, to: Host, loss: number, bad_port: boolean, slow_seconds: ?number }[] }} Matrix */
/** @typedef {{ by: string, steps: number[], value: (cell: Cell) => ?number, text: (value: ?number) => string }} Measure */

/** Up to so many columns and twice as many rows have room for numbers. */
const MOST_NUMBERED = 12;

/** The width of a picture, and the room for the names at its left and top, in pixels. */
const WIDTH = 1000;
const MARGIN = 80;

/** The least distance between two names, in pixels. */
const LINE = 13;

/**
 * @param {number} loss
 * @returns {string}
 */
export function percent(loss) {
    return loss >= 0.95 ? '✕ cut' : loss < 0.0005 ? '0' : `${Number((100 * loss).toPrecision(2))} %`;
}

/**
 * @param {?number} seconds
 * @returns {string}
 */
export function delay(seconds) {
    return seconds === null ? 'no reply' : milliseconds(seconds);
}

/**
 * Returns the matrix with its scale.
 * @param {Matrix} matrix
 * @param {string} by `delay`, or else loss
 * @returns {HTMLElement}
 */
export function matrixOf(matrix, by) {
    const measure =
        by === 'delay'
            ? { by, steps: [0.001, 0.005, 0.025, 0.1], value: (cell) => cell.delay_seconds, text: delay }
            : { by, steps: [Math.min(matrix.loss_threshold, 0.01), 0.02, 0.1, 0.7], value: (cell) => cell.loss, text: percent };
    const keys = [`below ${measure.text(measure.steps[0])}`, ...measure.steps.map((step) => `from ${measure.text(step)}`)];
    const scale = keys.map((text, level) => element('span', { className: `state level-${level}` }, text));
    const isSmall = matrix.columns.length <= MOST_NUMBERED && matrix.rows.length <= 2 * MOST_NUMBERED;
    const parts = isSmall ? [grid(matrix, measure)] : picture(matrix, measure);
    const legend = element('p', { className: 'scale' }, ...scale, 'blank: not measured now');
    return element('section', { className: by === 'delay' ? 'mesh delay' : 'mesh', hidden: matrix.cells.length === 0 }, ...parts, legend);
}

/**
 * @param {Cell} cell
 * @param {Measure} measure
 * @returns {number} 0 to 4
 */
function levelOf(cell, { steps, value }) {
    return steps.filter((step) => (value(cell) ?? Infinity) >= step).length;
}

/**
 * @param {Matrix} matrix
 * @param {Cell} cell
 * @returns {string}
 */
function describe({ rows, columns }, cell) {
    const usual = cell.usual_delay_seconds === null ? '' : ` (usually ${delay(cell.usual_delay_seconds)})`;
    const path = `${rows[cell.row].name} → ${columns[cell.column].name}`;
    return `${path}: loss ${percent(cell.loss)}, delay ${delay(cell.delay_seconds)}${usual}, ${number(cell.pairs)} pairs of hosts`;
}

/**
 * @param {Matrix} matrix
 * @param {Cell} cell
 * @param {Measure} measure
 * @returns {URL}
 */
function addressOfCell({ rows, columns }, cell, { by }) {
    return addressOf({ page: 'mesh', from: rows[cell.row].zone, to: columns[cell.column].zone, by });
}

/**
 * @param {Matrix} matrix
 * @param {Measure} measure
 * @returns {HTMLElement}
 */
function grid(matrix, measure) {
    const { rows, columns, cells } = matrix;
    const entry = (row, column) => {
        const cell = cells.find((one) => one.row === row && one.column === column);
        if (!cell) {
            return element('span');
        }
        const [className, title] = [`level-${levelOf(cell, measure)}`, describe(matrix, cell)];
        return element('a', { href: addressOfCell(matrix, cell, measure), className, title, ariaLabel: title }, measure.text(measure.value(cell)));
    };
    const name = (zone) => element('b', {}, zone.name);
    const body = rows.flatMap((zone, row) => [name(zone), ...columns.map((_, column) => entry(row, column))]);
    const whole = element('div', { className: 'grid' }, element('span', {}, 'from ↓ to →'), ...columns.map(name), ...body);
    whole.style.gridTemplateColumns = `max-content repeat(${columns.length}, minmax(4.5em, 8em))`;
    return whole;
}

/**
 * Returns a picture, and a line that describes the cell under the pointer. Keyboards have the table of the worst paths.
 * @param {Matrix} matrix
 * @param {Measure} measure
 * @returns {HTMLElement[]}
 */
function picture(matrix, measure) {
    const { rows, columns, cells } = matrix;
    const size = (count) => Math.min(24, (WIDTH - MARGIN) / count);
    const [width, height] = [size(columns.length), size(rows.length)];
    const canvas = element('canvas', { role: 'img', ariaLabel: `${rows.length} zones against ${columns.length}` });
    const [wide, high] = [MARGIN + width * columns.length, MARGIN + height * rows.length];
    [canvas.width, canvas.height, canvas.style.width] = [wide * devicePixelRatio, high * devicePixelRatio, `${wide}px`];
    // Its colours are known only when it is part of the page.
    queueMicrotask(() => paint(canvas, matrix, measure, [width, height]));

    const readout = element('p', { className: 'readout note' });
    const nearest = ({ offsetX, offsetY }) => {
        const [x, y] = [offsetX, offsetY].map((offset) => (offset * wide) / canvas.clientWidth - MARGIN);
        const distance = (cell) => Math.max(Math.abs((cell.column + 0.5) * width - x) - width / 2, Math.abs((cell.row + 0.5) * height - y) - height / 2);
        // Tiny cells are hard to hit, so the worst one nearby counts.
        const near = cells.filter((cell) => distance(cell) <= (width < 6 ? 3 : 0));
        return near.sort((one, other) => levelOf(other, measure) - levelOf(one, measure) || distance(one) - distance(other))[0];
    };
    canvas.addEventListener('pointermove', (event) => {
        const cell = nearest(event);
        readout.textContent = cell ? describe(matrix, cell) : '';
    });
    canvas.addEventListener('click', (event) => {
        const cell = nearest(event);
        if (cell) {
            go(addressOfCell(matrix, cell, measure));
        }
    });
    return [readout, canvas];
}

/**
 * @param {HTMLCanvasElement} canvas
 * @param {Matrix} matrix
 * @param {Measure} measure
 * @param {number[]} size Of a cell.
 */
function paint(canvas, { rows, columns, cells }, measure, [width, height]) {
    const [context, style] = [canvas.getContext('2d'), getComputedStyle(canvas)];
    context.scale(devicePixelRatio, devicePixelRatio);
    const levels = cells.map((cell) => ({ ...cell, level: levelOf(cell, measure) })).sort((one, other) => one.level - other.level);
    for (const { row, column, level } of levels) {
        // Trouble is never smaller than a few pixels, and is painted last.
        const [wide, high] = [width, height].map((side) => Math.max(side - (side > 6 ? 1 : 0), level > 0 && measure.by !== 'delay' ? 5 : 1));
        context.fillStyle = style.getPropertyValue(level === 0 ? '--line' : `--level-${level}`);
        context.fillRect(MARGIN + (column + 0.5) * width - wide / 2, MARGIN + (row + 0.5) * height - high / 2, wide, high);
    }
    context.textBaseline = 'middle';
    const label = (zones, side, key, draw) => {
        const weights = zones.map(() => 0);
        for (const cell of measure.by === 'delay' ? [] : levels) {
            weights[cell[key]] += cell.level;
        }
        // Where there is no room for all names, those with the most trouble win.
        const shown = [];
        for (const at of [...zones.keys()].sort((one, other) => weights[other] - weights[one])) {
            if (shown.every((other) => Math.abs(other - at) * side >= LINE)) {
                const isWorst = weights[at] > 0 && 2 * weights[at] > weights[shown[0] ?? at];
                shown.push(at);
                context.font = `${isWorst ? 'bold ' : ''}11px system-ui, sans-serif`;
                context.fillStyle = style.getPropertyValue(isWorst ? '--ink' : '--faint');
                // The last name can be higher than its cell, and must not reach beyond the edge.
                draw(zones[at].name, MARGIN + Math.min((at + 0.5) * side, zones.length * side - LINE / 2));
            }
        }
    };
    context.textAlign = 'right';
    label(rows, height, 'row', (name, at) => context.fillText(name, MARGIN - 6, at, MARGIN - 8));
    context.rotate(-Math.PI / 2);
    context.textAlign = 'left';
    label(columns, width, 'column', (name, at) => context.fillText(name, 6 - MARGIN, at, MARGIN - 8));
}
