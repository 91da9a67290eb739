// Paints the cells of the map. A large fleet has tens of thousands in sight, so they are written as pixels.

import { LOWEST_STEP } from './heat.js';
import { STATES } from './states.js';

/** How strong the colour of a cell is in which hardly a host is not up. */
const FAINTEST = 0.6;

/** How strong it is for hosts that have been down for long, or are in maintenance. */
const OLD = 0.35;

/** Paints the cells of a layout. It keeps their colours, so that scrolling is fast. */
export class Painter {
    constructor(canvas, groups, layout, heatColours) {
        // Asking the canvas for each cell would take most of the time.
        const [{ width, height }, scale] = [canvas, devicePixelRatio];
        Object.assign(this, { groups, layout, width, height, scale });
        this.style = getComputedStyle(document.documentElement);
        this.colours = Object.fromEntries(STATES.map((state) => [state, parseColour(this.style.getPropertyValue(`--${state}`))]));
        this.heatColours = heatColours?.map(parseColour);
        this.ink = (255 << 24) | parseColour(this.style.getPropertyValue('--ink'));
        this.pen = canvas.getContext('2d');
        this.image = this.pen.createImageData(width, height);
        this.pixels = new Uint32Array(this.image.data.buffer);
        // Of each block; 0 where a cell was not in sight yet.
        this.cells = layout.blocks.map((block) => new Uint32Array(block.cells));
    }

    /** Paints the part that begins `top` px below the upper edge, as high as the canvas. */
    paint(top) {
        const { blocks, size } = this.layout;
        const bottom = top + this.height / this.scale;
        this.pixels.fill(0);
        for (const [number, { x, y, rows, cells }] of blocks.entries()) {
            const first = Math.max(0, Math.floor((top - y) / size));
            const end = Math.min(rows, Math.ceil((bottom - y) / size));
            for (let column = 0; first < end && column * rows < cells; column += 1) {
                const last = Math.min(end, cells - column * rows);
                for (let row = first; row < last; row += 1) {
                    const cell = column * rows + row;
                    const colour = this.cells[number][cell] || this.find(number, cell);
                    this.fill(colour, x + column * size, y + row * size - top);
                }
            }
        }
        this.pen.putImageData(this.image, 0, 0);
        label(this.pen, this.groups, this.layout, top, this.style);
    }

    /** Finds the colour of a cell. Its lowest bit of strength tells whether the cell is whole: hosts in maintenance have half of one. */
    find(number, cell) {
        const { blocks, hosts } = this.layout;
        const group = this.groups[blocks[number].group];
        const { position, share } = group.worst(cell * hosts, hosts);
        const { state, inMaintenance, isUnannounced, isOld } = group.state(position);
        const isMeasured = this.heatColours && ['up', 'overloaded', 'pending'].includes(state);
        const hue = isMeasured ? (this.heatColours[group.heat[position] - LOWEST_STEP] ?? this.colours.unknown) : this.colours[state];
        // One dead host of a hundred can be seen, and looks different from a hundred.
        const strength = state === 'up' || isMeasured || isUnannounced ? 1 : isOld || inMaintenance ? OLD : FAINTEST + (1 - FAINTEST) * share;
        // The second bit of strength is clear if the cell has a frame.
        const colour = ((4 * Math.round(63 * strength) + (isUnannounced ? 0 : 2) + (inMaintenance ? 0 : 1)) << 24) | hue;
        this.cells[number][cell] = colour;
        return this.cells[number][cell];
    }

    /** Fills a cell at this place of the canvas, px of the page. */
    fill(colour, x, y) {
        const { size } = this.layout;
        const side = size - (size > 6 ? 2 : size > 4 ? 1 : 0);
        const upper = (colour >>> 24) & 1 ? y : y + side / 2;
        const frame = (colour >>> 24) & 2 ? 0 : Math.max(1, Math.round(side / 5));
        if (frame) {
            this.rectangle(this.ink, x, upper, x + side, y + side);
        }
        this.rectangle(colour | (2 << 24), x + frame, upper + frame, x + side - frame, y + side - frame);
    }

    /** Fills the area between these edges, px of the page. */
    rectangle(colour, left, upper, right, lower) {
        const { width, height, scale, pixels } = this;
        const [begin, end] = [Math.round(left * scale), Math.min(width, Math.round(right * scale))];
        const last = Math.min(height, Math.round(lower * scale));
        for (let line = Math.max(0, Math.round(upper * scale)); line < last; line += 1) {
            for (let pixel = line * width + begin; pixel < line * width + end; pixel += 1) {
                pixels[pixel] = colour;
            }
        }
    }
}

/** Returns a colour such as `#1c2127` without its strength, in the order of the bytes of a pixel. */
function parseColour(text) {
    const [red, green, blue] = text.match(/[0-9a-f]{2}/gi).map((part) => parseInt(part, 16));
    return (blue << 16) | (green << 8) | red;
}

/** Writes the name of each site and each block above it. */
function label(pen, groups, { blocks, headings, hasLabels }, top, style) {
    pen.setTransform(devicePixelRatio, 0, 0, devicePixelRatio, 0, 0);
    pen.fillStyle = style.getPropertyValue('--ink');
    const write = (text, { x, y, width }) => pen.fillText(shortened(pen, text, width), x, y - top - 6);
    pen.font = `bold 13px ${style.fontFamily}`;
    headings.forEach((heading) => write(groups[heading.group].labels[0][1] || 'no label', heading));
    pen.font = `12px ${style.fontFamily}`;
    for (const block of hasLabels ? blocks : []) {
        const { name, labels } = groups[block.group];
        write(headings.length > 0 ? labels.slice(1).map(([, value]) => value).join(' ').trim() : name, block);
    }
}

function shortened(pen, name, width) {
    if (pen.measureText(name).width <= width) {
        return name;
    }
    let length = name.length - 1;
    while (length > 1 && pen.measureText(`${name.slice(0, length)}…`).width > width) {
        length -= 1;
    }
    return `${name.slice(0, length)}…`;
}
