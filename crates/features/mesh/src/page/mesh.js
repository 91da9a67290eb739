// The view of the mesh: zones against zones, and the pairs of hosts that fail between them.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { delay, matrixOf, percent } from './matrix.js';
import { table } from './table.js';
import { element, hostName, number, showParts } from './text.js';
import { summaryIn } from './time-zone.js';

/** How many paths and pairs of hosts are listed. */
const LISTED = 20;

const page = document.querySelector('#page');

/** @typedef {import('./matrix.js').Matrix} Matrix */
/** @typedef {{ from: string, to: string, by: string }} View */

/**
 * Asks for the matrix of a view, and for the open incidents.
 * @param {View} view
 * @returns {Promise<[Matrix, { incidents: object[] }]>}
 */
export function load({ from, to }) {
    return Promise.all([ask('mesh', { from, to }), ask('incidents')]);
}

/**
 * Shows what was answered.
 * @param {[Matrix, { incidents: object[] }]} answers
 * @param {View} view
 */
export function show([matrix, { incidents }], view) {
    const { rows, columns, cells, pairs, agents } = matrix;
    const ofMesh = incidents.filter(({ mesh, until }) => mesh && !until).map((incident) => ({ id: incident.id, summary: summaryIn(incident) }));
    const isLast = rows.length === 1 && columns.length === 1;
    const lossy = cells.filter(({ loss }) => loss > matrix.loss_threshold).sort((one, other) => other.loss - one.loss);
    const shownPairs = isLast ? pairs : lossy.length > 0 ? pairs.slice(0, LISTED) : [];
    const empty = 'Nothing is measured here now. The first results take a minute, and pairs of racks are measured in turn.';
    const note = cells.length === 0 ? empty : isLast && pairs.length === 0 ? 'No pair of hosts loses pings or is slow.' : '';
    const paths = isLast ? [] : lossy.slice(0, LISTED);
    showParts(page, [
        [[view.from, view.to], () => heading(view)],
        [ofMesh, () => element('div', {}, ...ofMesh.map(incidentLine))],
        [[agents, view], () => choices(agents, view)],
        [[rows, columns, cells, view.by], () => matrixOf(matrix, view.by)],
        [note, () => element('p', { className: 'note' }, note)],
        [[paths, view], () => table('Worst paths', ['Path', 'Loss', 'Delay', 'Pairs of hosts'], paths.map((cell) => pathRow(matrix, cell, view)))],
        [shownPairs, () => table('Worst pairs of hosts', ['From', 'To', 'Loss', 'Note'], shownPairs.map(pairRow))],
    ]);
}

/**
 * @param {View} view
 * @returns {HTMLElement}
 */
function heading({ from, to, by }) {
    if (!from && !to) {
        return element('h1', {}, 'Mesh');
    }
    const all = element('a', { href: addressOf({ page: 'mesh', by }) }, 'show all');
    return element('h1', {}, from === to ? `Mesh in ${from}` : `Mesh from ${from || 'all'} to ${to || 'all'}`, ' ', all);
}

/**
 * @param {{ id: string, summary: string }} incident
 * @returns {HTMLElement}
 */
function incidentLine({ id, summary }) {
    return element('p', { className: 'verdict' }, element('a', { href: addressOf({ incident: id }) }, summary));
}

/**
 * @param {Matrix['agents']} agents
 * @param {View} view
 * @returns {HTMLElement}
 */
function choices({ reporting, silent, passive, refusing }, view) {
    const choice = (by, name) => element('a', { href: addressOf({ ...view, by }), ariaCurrent: String((view.by === 'delay') === (by === 'delay')) }, name);
    const others = [[silent, 'have stopped'], [passive, 'only answer'], [refusing, 'refuse']].filter(([count]) => count > 0);
    const counts = [[reporting, 'agents report'], ...others].map(([count, what]) => `${number(count)} ${what}`).join(', ');
    return element('nav', { className: 'choices', ariaLabel: 'Measure' }, choice('', 'loss'), choice('delay', 'delay'), element('span', {}, `Rows ping columns. ${counts}.`));
}

/**
 * @param {Matrix} matrix
 * @param {import('./matrix.js').Cell} cell
 * @param {View} view
 * @returns {(string | HTMLElement)[]}
 */
function pathRow({ rows, columns }, cell, { by }) {
    const [from, to] = [rows[cell.row], columns[cell.column]];
    const link = element('a', { href: addressOf({ page: 'mesh', from: from.zone, to: to.zone, by }) }, `${from.name} → ${to.name}`);
    return [link, percent(cell.loss), delay(cell.delay_seconds), number(cell.pairs)];
}

/**
 * @param {Matrix['pairs'][number]} pair
 * @returns {(string | HTMLElement)[]}
 */
function pairRow({ from, to, loss, bad_port: hasBadPort, slow_seconds: slow }) {
    const link = (host) => element('a', { href: addressOf(host) }, hostName(host));
    return [link(from), link(to), percent(loss), slow ? `slow: ${delay(slow)}` : hasBadPort ? 'only from some source ports' : ''];
}
