// Where each group and each of its cells is on the map. Groups stand side by side like words in lines. A cell stands for one host,
// or for several if there are more than fit.

/** Sizes of a cell, px. A single cell of the smallest one can still be seen. */
const SIZES = [40, 32, 24, 20, 16, 14, 12, 10, 8, 7, 6, 5, 4, 3];

/** A block grows to so many rows of cells before it becomes wider than its label. */
const ROWS = 6;

const LABEL = { width: 72, height: 18 };
const GAP = 12;

/** Labels are shown if they leave room for so many cells of this size in each block. */
const LEGIBLE = { cells: 24, size: 8 };

/**
 * Places groups with these numbers of hosts on a map of this width, with cells of up to `largest`, all in px. It is higher than `height`
 * only if there are too many groups. `sites` has the site of each, if they are racks.
 */
export function arrange(counts, width, height, largest, sites = []) {
    const all = counts.reduce((sum, count) => sum + count, 0);
    const largestGroup = counts.reduce((most, count) => Math.max(most, count), 1);
    const few = counts.map((count) => Math.min(count, LEGIBLE.cells));
    const styles = [{ sites, hasLabels: true }, { sites, hasLabels: false }];
    const style = styles.find((one) => placeLines(few, width, LEGIBLE.size, 1, one).height <= height) ?? { sites: [], hasLabels: false };
    const lines = (size, hosts) => placeLines(counts, width, size, hosts, style);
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

/** Places them with cells of this size, px, for so many hosts each. A site shares a line only if all of it fits there. */
function placeLines(counts, width, size, hosts, { sites, hasLabels }) {
    const top = hasLabels ? LABEL.height : 0;
    const gap = hasLabels ? GAP : Math.min(size, GAP);
    const columns = Math.max(1, Math.floor(width / size));
    const largest = Math.ceil(counts.reduce((most, count) => Math.max(most, count), 1) / hosts);
    const leastRows = Math.min(ROWS, Math.ceil(hasLabels ? largest / Math.floor(LABEL.width / size) : Math.sqrt(largest / 2)));
    const [blocks, headings] = [[], []];
    // A line has room for so many rows, and its highest block takes `used`.
    let [x, y, rows, used, isWrapped] = [0, 0, 0, 0, false];
    const widthOf = (count) => Math.max(Math.ceil(Math.ceil(count / hosts) / rows) * size, hasLabels ? LABEL.width : 0);
    for (const [group, count] of counts.entries()) {
        const cells = Math.ceil(count / hosts);
        const racks = counts.slice(group, endOfSite(sites, group));
        const beginsSite = racks.length > 0;
        const needed = () => (beginsSite ? Math.max(LABEL.width, racks.reduce((sum, rack) => sum + widthOf(rack) + gap, -gap)) : widthOf(count));
        if (beginsSite && headings.length > 0) {
            x = headings.at(-1).x + headings.at(-1).width + 2 * GAP;
        }
        if (rows === 0 || x + needed() > width || (beginsSite && isWrapped)) {
            y += (rows === 0 ? 0 : top + used * size + gap) + (beginsSite ? LABEL.height : 0);
            [x, used, isWrapped] = [0, 0, !beginsSite];
            rows = Math.max(leastRows, Math.ceil(cells / columns));
        }
        if (beginsSite) {
            headings.push({ group, x, y, width: Math.min(needed(), width) });
        }
        const height = Math.min(rows, Math.max(1, cells));
        blocks.push({ group, x, y: y + top, rows: height, cells, width: widthOf(count) });
        used = Math.max(used, height);
        x += widthOf(count) + gap;
    }
    return { blocks, headings, size, hosts, hasLabels, height: y + top + used * size };
}

/** Returns the position after the racks of the site that begins at `first`; `first` if none begins there. */
function endOfSite(sites, first) {
    let end = first;
    while (end < sites.length && sites[end] === sites[first] && sites[first] !== sites[first - 1]) {
        end += 1;
    }
    return end;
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
