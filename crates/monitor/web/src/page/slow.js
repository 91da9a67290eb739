// A host that is much slower than usual keeps the verdict `up`. Only its incident shows the fault.

import { milliseconds } from './text.js';

/**
 * @typedef {{ group: string, target: string, state: string, cause: string, labels: Record<string, string>,
 *     rtt_seconds: ?number, usual_rtt_seconds: ?number, slow?: { since: string } }} Host
 */

/** An incident outlasts the delay, and its scope can have healthy hosts. A rise below this factor, or this many seconds, is noise. */
const MIN_RISE = { factor: 1.1, seconds: 0.001 };

/**
 * Marks a host that is slow in an open incident, and gives it a cause such as `128 ms, usually 87`.
 * @param {Host} host
 * @param {import('./incidents.js').Incident[]} incidents
 * @returns {Host}
 */
export function withSlowness(host, incidents) {
    const { group, target, state, rtt_seconds: rtt, usual_rtt_seconds: usual } = host;
    if (state !== 'up' || !rtt || !usual || rtt <= Math.max(usual * MIN_RISE.factor, usual + MIN_RISE.seconds)) {
        return host;
    }
    /** @type {Record<string, string>} */
    const own = { ...host.labels, group, target };
    const incident = incidents
        .filter(({ kind, until }) => kind === 'slow' && !until)
        .find(({ scope, labels }) =>
            scope.startsWith('target=')
                ? scope === `target=${group}/${target}`
                : Object.entries(labels).every(([name, value]) => own[name] === value));
    return incident ? { ...host, slow: { since: incident.since }, cause: `${milliseconds(rtt)}, usually ${milliseconds(usual).replace(' ms', '')}` } : host;
}
