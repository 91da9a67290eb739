// Where each group and each of its cells is on the map. Groups stand side by side like words in lines. A cell stands for one host,
// or for several if there are more than fit.

/** Sizes of a cell, px. A single cell of the smallest one can still be seen. */
const SIZES = [40, 32, 24, 20, 16, 14, 12, 10, 8, 7, 6, 5, 4, 3];

/** A line has at least so many rows of cells, if any group has as many. */
const ROWS = 6;

const LABEL = { width: 72, height: 18 };
const GAP = 12;

/**
 * Places groups with these numbers of hosts on a map of this width, with cells of up to `largest`, all in px. It is higher than `height`
 * only if there are too many groups.
 */
export function arrange(counts, width, height, largest) {
    const all = counts.reduce((sum, count) => sum + count, 0);
    const largestGroup = counts.reduce((most, count) => Math.max(most, count), 1);
    const hasLabels = counts.length * (LABEL.width + GAP) * (LABEL.height + GAP + ROWS * 4) < width * height;
    const lines = (size, hosts) => placeLines(counts, width, size, hosts, hasLabels);
    for (const size of SIZES.filter((size) => size <= largest)) {
        const placed = lines(size, 1);
        if (placed.height <= height) {
            return placed;
        }
    }
    const size = SIZES.at(-1);
    let hosts = Math.max(2, Math.floor((all * size * size) / (width * height)));
    let placed = lines(size, hosts);
    while (placed.height > height && hosts < largestGroup) {
        hosts = Math.ceil(hosts * 1.2);
        placed = lines(size, hosts);
    }
    return placed;
}

/** Places them with cells of this size, px, for so many hosts each. */
function placeLines(counts, width, size, hosts, hasLabels) {
    const top = hasLabels ? LABEL.height : 0;
    const gap = hasLabels ? GAP : size;
    const columns = Math.max(1, Math.floor(width / size));
    const largest = counts.reduce((most, count) => Math.max(most, count), 1);
    const leastRows = Math.min(ROWS, Math.ceil(largest / hosts));
    const blocks = [];
    // A line has room for so many rows, and its highest block takes `used`.
    let [x, y, rows, used] = [0, 0, 0, 0];
    for (const [group, count] of counts.entries()) {
        const cells = Math.ceil(count / hosts);
        const blockWidth = () => Math.max(Math.ceil(cells / rows) * size, hasLabels ? LABEL.width : 0);
        if (rows === 0 || x + blockWidth() > width) {
            y += rows === 0 ? 0 : top + used * size + gap;
            [x, used] = [0, 0];
            rows = Math.max(leastRows, Math.ceil(cells / columns));
        }
        const height = Math.min(rows, Math.max(1, cells));
        blocks.push({ group, x, y: y + top, rows: height, cells, width: blockWidth() });
        used = Math.max(used, height);
        x += blockWidth() + gap;
    }
    return { blocks, size, hosts, hasLabels, height: y + top + used * size };
}

/** Returns the cell at a place on the map, as the number of its block and its own; `null` if there is none. */
export function cellAt({ blocks, size }, x, y) {
    const block = blocks.findIndex((block) => x >= block.x && x < block.x + block.width && y >= block.y && y < block.y + block.rows * size);
    if (block < 0) {
        return null;
    }
    const { rows, cells, ...corner } = blocks[block];
    const cell = Math.floor((x - corner.x) / size) * rows + Math.floor((y - corner.y) / size);
    return cell < cells ? { block, cell } : null;
}

/** Returns the corner of a cell. */
export function cornerOf({ blocks, size }, { block, cell }) {
    const { x, y, rows } = blocks[block];
    return { x: x + Math.floor(cell / rows) * size, y: y + (cell % rows) * size };
}

/** Returns the cell to which an arrow key leads: beyond the ends of a block that is one of the next or the previous block. */
export function neighbour({ blocks }, chosen, key) {
    const { block, cell } = chosen ?? { block: 0, cell: 0 };
    const { rows, cells } = blocks[block] ?? { rows: 1, cells: 0 };
    const steps = { ArrowDown: 1, ArrowUp: -1, ArrowRight: rows, ArrowLeft: -rows };
    const next = chosen ? cell + steps[key] : 0;
    if (next >= cells && block + 1 < blocks.length) {
        return { block: block + 1, cell: 0 };
    }
    if (next < 0 && block > 0) {
        return { block: block - 1, cell: blocks[block - 1].cells - 1 };
    }
    return cells > 0 ? { block, cell: Math.max(0, Math.min(next, cells - 1)) } : null;
}
