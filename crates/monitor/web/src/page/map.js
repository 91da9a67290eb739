// The map: a cell for each host, so that one looks at the whole fleet. Where hosts share a cell, it shows the worst of them.

import { addressOf, go, keepRange, selectorOf } from './address.js';
import { ask } from './api.js';
import { showHeat } from './heat.js';
import { arrange, cellAt, cornerOf, neighbour } from './layout.js';
import { delayText, lossText } from './measures.js';
import { Painter } from './paint.js';
import { shownState } from './states.js';
import { number } from './text.js';

/** The part of the window's height that the map may take, and the size of its largest cells, px. */
const USUAL = { share: 0.34, largest: 16 };
const WALL = { share: 0.55, largest: 40 };

/** The least height, px. */
const LEAST = 96;

/** How much higher the whole map becomes with each step of the zoom. */
const STEP = 4;

/** How long the pointer rests before a name is asked for, ms. */
const REST = 80;

const [canvas, cursor, text, frame, whole] = ['#map canvas', '#cursor', '#cell', '#frame', '#whole'].map((selector) =>
    document.querySelector(selector),
);
const [smaller, larger] = ['#smaller', '#larger'].map((selector) => document.querySelector(selector));

let groups = [];
let view = {};
let zoom = 1;
let layout = arrange([], 1, 1, 1);
let painter = null;
let chosen = null;
let question;

/** Draws these groups. */
export function showMap(newGroups, newView) {
    if (frame.clientWidth === 0) {
        return;
    }
    zoom = newView.group === view.group && newView.label === view.label && newView.isWall === view.isWall ? zoom : 1;
    [groups, view] = [newGroups, newView];
    const width = frame.clientWidth;
    const { share, largest } = view.isWall ? WALL : USUAL;
    const height = Math.max(LEAST, innerHeight * share);
    layout = arrange(
        groups.map((group) => group.hosts.length),
        width,
        height * zoom,
        largest,
        groups.flatMap(({ labels = [] }) => (labels.length > 1 ? [labels[0][1]] : [])),
    );
    whole.style.height = `${layout.height}px`;
    const seen = Math.min(layout.height, zoom > 1 ? height : layout.height);
    frame.style.height = `${seen}px`;
    [canvas.width, canvas.height] = [width, seen].map((length) => Math.round(length * devicePixelRatio));
    [canvas.style.width, canvas.style.height] = [`${width}px`, `${seen}px`];
    smaller.hidden = zoom === 1;
    larger.hidden = layout.hosts === 1 && layout.size >= largest / 2;
    painter = new Painter(canvas, groups, layout, showHeat(groups, view.heat));
    painter.paint(frame.scrollTop);
    choose(chosen && layout.blocks[chosen.block]?.cells > chosen.cell ? chosen : null);
}

/** Zooms, and keeps the chosen host in sight, or what is in the middle. */
function zoomTo(next) {
    const middle = { x: frame.clientWidth / 2, y: frame.scrollTop + frame.clientHeight / 2 };
    const { block, cell } = chosen ?? cellAt(layout, middle.x, middle.y) ?? { block: 0, cell: 0 };
    const host = cell * layout.hosts;
    const wasChosen = chosen !== null;
    [zoom, chosen] = [next, null];
    showMap(groups, view);
    const same = { block, cell: Math.floor(host / layout.hosts) };
    frame.scrollTop = cornerOf(layout, same).y - frame.clientHeight / 2;
    choose(wasChosen ? same : null);
}

/** Marks a cell, and tells which host it is. */
function choose(cell) {
    chosen = cell;
    cursor.hidden = !cell;
    clearTimeout(question);
    if (!cell) {
        const hosts = layout.hosts > 1 ? `${number(layout.hosts)} hosts, in the colour of the worst` : 'a host';
        const half = groups.some((group) => group.inMaintenance > 0) ? '. Half a cell: in maintenance' : '';
        const framed = groups.some((group) => group.hasUnannounced) ? '. Framed: down, and not announced yet' : '';
        const pale = groups.some((group) => group.hasOld) ? '. Pale: down for over an hour' : '';
        text.textContent = `Each cell is ${hosts}${framed}${pale}${half}`;
        return;
    }
    const { x, y } = cornerOf(layout, cell);
    Object.assign(cursor.style, { left: `${x}px`, top: `${y}px`, width: `${layout.size}px`, height: `${layout.size}px` });
    question = setTimeout(async () => {
        const target = await targetOf(cell).catch(() => null);
        if (target && chosen === cell) {
            const others = Math.min(layout.hosts, hostsOf(cell).length) - 1;
            const beside = others > 0 ? `, the worst of ${number(others + 1)} here` : '';
            const figures = [delayText(target.rtt_seconds), target.loss && `${lossText(target.loss)} loss`].filter(Boolean);
            text.textContent = `${target.group} ${target.target}: ${shownState(target)}, ${[target.cause, ...figures].join(', ')}${beside}`;
        }
    }, REST);
}

function hostsOf({ block, cell }) {
    return groups[layout.blocks[block].group].hosts.subarray(cell * layout.hosts);
}

/** Asks for the host that a cell shows. */
async function targetOf({ block, cell }) {
    const group = groups[layout.blocks[block].group];
    const skip = group.worst(cell * layout.hosts, layout.hosts).position;
    // The map of a selection has only a part of each zone.
    const label = [group.selector, view.label?.replace(/^\s*\{(.*?),?\s*\}\s*$/s, '$1')].filter(Boolean).join();
    const page = await ask('targets', { ...('selector' in group ? { group: view.group, label } : { group: group.name }), skip, limit: 1 });
    return page.targets[0];
}

async function open(cell) {
    const target = await targetOf(cell);
    if (target) {
        go(keepRange(addressOf(target)));
    }
}

function under(event) {
    return cellAt(layout, event.offsetX, event.offsetY + frame.scrollTop);
}

/** Returns the group or zone whose label is there. */
function labelUnder(event) {
    const isHit = ({ x, y, width }) => {
        const [right, up] = [event.offsetX - x, y - event.offsetY - frame.scrollTop];
        return right >= 0 && right < width && up > 0 && up < 18;
    };
    const [heading, block] = [layout.headings.find(isHit), layout.blocks.find(isHit)];
    if (heading) {
        return { selector: selectorOf(...groups[heading.group].labels[0]) };
    }
    return layout.hasLabels && block ? groups[block.group] : null;
}

canvas.addEventListener('pointermove', (event) => {
    const cell = under(event);
    if (cell?.block !== chosen?.block || cell?.cell !== chosen?.cell) {
        choose(cell);
    }
    canvas.style.cursor = cell || labelUnder(event) ? 'pointer' : '';
});
canvas.addEventListener('pointerleave', () => choose(null));
canvas.addEventListener('click', (event) => {
    const [cell, label] = [under(event), labelUnder(event)];
    if (cell) {
        open(cell);
    } else if (label) {
        const chosen = 'selector' in label ? { label: label.selector } : { group: view.group ? '' : label.name };
        go(keepRange(addressOf({ ...view, ...chosen })));
    }
});
frame.addEventListener('scroll', () => requestAnimationFrame(() => painter.paint(frame.scrollTop)));
smaller.addEventListener('click', () => zoomTo(zoom / STEP));
larger.addEventListener('click', () => zoomTo(zoom * STEP));
canvas.addEventListener('keydown', (event) => {
    if (event.key.startsWith('Arrow')) {
        event.preventDefault();
        choose(neighbour(layout, chosen, event.key));
        cursor.scrollIntoView({ block: 'nearest' });
    } else if (event.key === 'Enter' && chosen) {
        open(chosen);
    } else if (event.key === '+' && !larger.hidden) {
        zoomTo(zoom * STEP);
    } else if (event.key === '-' && !smaller.hidden) {
        zoomTo(zoom / STEP);
    }
});
