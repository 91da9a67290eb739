// The columns of delay and loss that every list of hosts has.

import { chart, svg } from './chart.js';
import { element, number, update } from './text.js';

/**
 * @typedef {object} Measured
 * @property {?number} [rtt_seconds]
 * @property {?number} [jitter_seconds]
 * @property {?number} [loss]
 * @property {(number | null)[]} [sparkline] The last pings, oldest first; `null` is a missed ping.
 */

/** How many pings a sparkline has. */
export const SPARKLINE = 60;

/** The title and the definition of each figure, by the name of its order in the API. */
export const MEASURES = {
    rtt: ['RTT', 'The round-trip time of the last ping'],
    jitter: ['Jitter', 'The mean difference between consecutive round-trip times, over the last 90 pings'],
    loss: ['Loss', 'Of the last 60 pings, without outages'],
};

/**
 * Formats a delay. The unit is always ms, so that a column can be compared at a glance.
 * @param {?number} [seconds]
 * @returns {string}
 */
export function delayText(seconds) {
    if (typeof seconds !== 'number') {
        return '';
    }
    const value = 1000 * seconds;
    return `${value >= 100 ? number(Math.round(value)) : value >= 1 ? value.toPrecision(3) : value && value.toFixed(3)} ms`;
}

/**
 * Formats a jitter. It comes from times with about four digits, so a longer round trip leaves it
 * fewer decimals.
 * @param {Measured} host
 * @returns {string}
 */
export function jitterText({ jitter_seconds: jitter, rtt_seconds: rtt }) {
    if (typeof jitter !== 'number') {
        return '';
    }
    const decimals = [0.01, 0.1, 1].filter((limit) => Math.max(jitter, rtt ?? 0) < limit).length;
    return `${(1000 * jitter).toFixed(decimals)} ms`;
}

/**
 * Formats a loss. Only no loss at all is 0 %.
 * @param {?number} [fraction]
 * @returns {string}
 */
export function lossText(fraction) {
    if (typeof fraction !== 'number') {
        return '';
    }
    return fraction > 0 && fraction < 0.001 ? '<0.1 %' : `${Number((100 * fraction).toFixed(fraction < 0.1 ? 1 : 0))} %`;
}

/**
 * Returns the headers of the columns.
 * @param {(order: string, title: string) => string | HTMLElement} [content]
 * @returns {HTMLElement[]}
 */
export function measureHeaders(content = (_, title) => title) {
    const figures = Object.entries(MEASURES).map(([order, [name, title]]) =>
        element('th', { scope: 'col', className: `figure ${order}`, title }, content(order, name)),
    );
    return [...figures, element('th', { scope: 'col', className: 'recent' }, 'Last pings')];
}

/**
 * Returns the cells of one host.
 * @param {Measured} host
 * @returns {HTMLElement[]}
 */
export function measureCells(host) {
    const { rtt_seconds: rtt, loss, sparkline: pings } = host;
    return [
        element('td', { className: 'figure rtt' }, delayText(rtt)),
        element('td', { className: 'figure jitter' }, jitterText(host)),
        element('td', { className: `figure loss ${loss ? 'some' : ''}` }, lossText(loss)),
        element('td', { className: 'recent' }, pings ? sparkline(pings) : null),
    ];
}

/**
 * Shows a row for each host. A ping changes only these columns, so the rest of a row keeps its
 * focus and its selected text.
 * @template {Measured} Host
 * @param {Element} body
 * @param {Host[]} hosts
 * @param {(host: Host) => string} signature Changes whenever the rest of the row does.
 * @param {(host: Host) => HTMLElement} row Creates a row with `measureCells`.
 */
export function showMeasuredRows(body, hosts, signature, row) {
    update(body, hosts.map((host) => [signature(host), () => row(host)]));
    hosts.forEach((host, at) => {
        const cells = measureCells(host);
        body.children[at].querySelectorAll('.figure, .recent').forEach((cell, column) => cell.replaceWith(cells[column]));
    });
}

/**
 * Draws round-trip times as a line above zero, and missed pings as marks.
 * @param {(number | null)[]} pings
 * @returns {SVGElement}
 */
function sparkline(pings) {
    const times = pings.filter((time) => time !== null).sort((one, other) => one - other);
    // A steady host is a flat line at half height.
    const top = Math.max(...times, 2 * times[times.length >> 1]);
    let [line, missed] = ['', ''];
    pings.forEach((time, at) => {
        const x = SPARKLINE - pings.length + at;
        if (time === null) {
            missed += `M${x} 12h1v8h-1z`;
        } else {
            line += `${pings[at - 1] ? 'L' : 'M'}${x + 0.5} ${(19 - (18 * time) / top).toFixed(1)}h0`;
        }
    });
    const range = times.length > 0 ? `, ${delayText(times[0])} to ${delayText(times.at(-1))}` : '';
    const text = `${times.length} of ${pings.length} pings answered${range}`;
    const paths = [svg('path', { class: 'dead', d: missed }), svg('path', { class: 'line', d: line })];
    return chart('sparkline', SPARKLINE, 20, text, svg('title', {}, text), ...paths);
}
