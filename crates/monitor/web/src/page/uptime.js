// The uptime of each host of a small fleet, from the availability report.

import { ask } from './api.js';

/** The report reads a day of events, so its answer serves for this long, ms. */
const FRESH = 10_000;

/** @type {Map<string, number>} By `GROUP/TARGET`. */
let uptimes = new Map();

let asked = -Infinity;

/**
 * Asks for the uptimes if they are old, and calls `show` when they arrive. Nothing waits for them,
 * because a slow disk must not hold up the news of an outage.
 * @param {number} limit The number of hosts that the fleet has at most.
 * @param {() => void} show
 */
export async function refreshUptimes(limit, show) {
    if (performance.now() - asked < FRESH) {
        return;
    }
    // No second request begins while this one is under way.
    asked = Infinity;
    /** @type {{ targets: { group: string, target: string, availability: ?number }[] } | null} */
    const report = await ask('report', { since: '24h', limit }).catch(() => null);
    asked = performance.now();
    // After a failure, the old figures could show 100 % for a host that has died since.
    uptimes = new Map(report?.targets.flatMap(({ group, target, availability }) => (availability === null ? [] : [[`${group}/${target}`, availability]])));
    show();
}

/**
 * @param {{ group: string, target: string }} host
 * @returns {string} Empty if it is not known.
 */
export function uptimeOf({ group, target }) {
    const fraction = uptimes.get(`${group}/${target}`);
    return fraction === undefined ? '' : uptimeText(fraction);
}

/**
 * Formats an uptime. Only no downtime at all is 100 %.
 * @param {number} fraction
 * @returns {string}
 */
export function uptimeText(fraction) {
    const scale = fraction > 0.99 ? 100 : 10;
    return `${Math.floor(100 * fraction * scale + 1e-9) / scale} %`;
}
