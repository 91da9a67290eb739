// The delay and loss of the hosts of a view: their figures, and the slowest and lossiest of them.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { withParameters } from './choices.js';
import { delayText, lossText, measureCells, measureHeaders, showMeasuredRows } from './measures.js';
import { element } from './text.js';

/** @typedef {import('./measures.js').Measured & { group: string, target: string }} Host */
/** @typedef {{ rtt_median_seconds?: ?number, rtt_p99_seconds?: ?number, loss?: ?number }} Figures */
/** @typedef {{ targets: number, groups: Figures[], total: Figures, slowest: Host[], lossiest: Host[], partial: boolean }} Report */

/** How long the rest of the page waits for a report, ms. */
const PATIENCE = 1_000;

/** @type {Report} */
const NO_REPORT = { targets: Infinity, groups: [], total: {}, slowest: [], lossiest: [], partial: false };

const figures = /** @type {HTMLElement} */ (document.querySelector('#figures'));
const shardNote = /** @type {HTMLElement} */ (document.querySelector('#shard'));
const showLossiest = ranking('#lossiest', 'Lossiest', 'loss');
const showSlowest = ranking('#slowest', 'Slowest', 'rtt');

/**
 * Returns a function that asks for the report of a selection. A pass over a large fleet must not
 * hold up the news of an outage, so a slow answer is kept for the next call.
 * @returns {(selection: { group?: string, label?: string }) => Promise<Report>}
 */
export function delayReader() {
    /** @type {{ key: string, report: Report, pending: ?Promise<unknown> }} */
    let last = { key: '', report: NO_REPORT, pending: null };
    return async ({ group, label }) => {
        const key = JSON.stringify([group, label]);
        const own = (last = last.key === key ? last : { key, report: NO_REPORT, pending: null });
        // The list of hosts has the same selection, and shows its errors.
        own.pending ??= ask('delays', { group, label })
            .catch(() => ({ ...NO_REPORT, targets: own.report.targets }))
            .then((report) => Object.assign(own, { report, pending: null }));
        await Promise.race([own.pending, new Promise((resolve) => setTimeout(resolve, PATIENCE))]);
        return own.report;
    };
}

/**
 * Returns the median, the 99th percentile and the loss as text.
 * @param {Figures} [figures]
 * @returns {string[]}
 */
export function figureTexts({ rtt_median_seconds: median, rtt_p99_seconds: p99, loss } = {}) {
    return [delayText(median), delayText(p99), lossText(loss)];
}

/**
 * Shows the figures of all hosts together, and the worst hosts.
 * @param {Report} report
 * @param {boolean} hasRankings False where the list above already has the wanted hosts.
 */
export function showDelays({ total, slowest, lossiest, partial }, hasRankings) {
    const names = ['median', '99th percentile', 'ping loss, without dead hosts'];
    shardNote.hidden = !partial;
    figures.replaceChildren(...figureTexts(total).map((text, at) => text && element('span', {}, element('b', {}, text), ` ${names[at]}`)));
    showLossiest(hasRankings ? lossiest : []);
    showSlowest(hasRankings ? slowest : []);
}

/**
 * Fills a section with an empty table, and returns the function that lists hosts in it.
 * @param {string} selector
 * @param {string} title
 * @param {string} sort The order of the full list.
 * @returns {(hosts: Host[]) => void}
 */
function ranking(selector, title, sort) {
    const section = /** @type {HTMLElement} */ (document.querySelector(selector));
    const [more, body] = [element('a', {}, 'show more'), element('tbody')];
    const head = element('thead', {}, element('tr', {}, element('th', { scope: 'col' }, 'Host'), ...measureHeaders()));
    section.append(element('h2', {}, title, ' ', more), element('table', { className: 'measured' }, head, body));
    return (hosts) => {
        section.hidden = hosts.length === 0;
        more.href = withParameters({ sort });
        showMeasuredRows(body, hosts, ({ group, target }) => `${group}/${target}`, row);
    };
}

/**
 * @param {Host} host
 * @returns {HTMLElement}
 */
function row(host) {
    // The inferred type of `addressOf` requires every part of a view.
    const name = element('a', { href: addressOf(/** @type {any} */ (host)) }, host.target);
    const group = element('span', { className: 'group' }, host.group);
    return element('tr', {}, element('th', { scope: 'row' }, name, ' ', group), ...measureCells(host));
}
