// What is wrong now in a row of the front screen. Its graph is up to a minute behind.

import { subjectOf } from './incidents.js';
import { DOWN, SHOWN_NOT_UP, shownState } from './states.js';
import { number } from './text.js';

/** @typedef {{ name: string, labels?: string[][], hosts: Uint8Array, down: number, notUp: number, inMaintenance: number }} Part A group or a zone. */
/** @typedef {{ group: string, target: string, state: string, behind: boolean, maintenance: ?string }} Host */
/** @typedef {{ zones: Part[], groups: Part[], hosts: Host[], incidents: import('./incidents.js').Incident[] }} Present */

/** How many symptoms a row names. */
const LISTED = 3;

/** @type {Record<string, string>} The incidents that change no verdict. */
const SYMPTOMS = { loss: 'lossy', slow: 'slow', mtu: 'MTU' };

/**
 * Returns the colour and the text of each fault, and whether most hosts are down.
 * @param {import('./smoke-grid.js').Graph} graph
 * @param {Present} present
 * @returns {{ isDead: boolean, faults: string[][] }}
 */
export function stateOfRow(graph, present) {
    const [down, notUp, total] = countHosts(graph, present);
    const outage = down > 0 ? [['dead', graph.target ? 'down now' : `${number(down)} of ${number(total)} down now`]] : [];
    if (notUp > down) {
        outage.push(['critical', graph.target ? 'not up' : `${number(notUp - down)}${down > 0 ? ' more' : ''} not up`]);
    }
    const symptoms = symptomsOf(graph, present.incidents);
    const more = symptoms.length > LISTED ? [['overloaded', `${number(symptoms.length - LISTED)} more`]] : [];
    return { isDead: 2 * down > total, faults: [...outage, ...symptoms.slice(0, LISTED), ...more] };
}

/**
 * @param {import('./smoke-grid.js').Graph} graph
 * @param {Present} present
 * @returns {number[]} Of the hosts outside of maintenance: those down, those not up, and all.
 */
function countHosts({ zone: [site], group, target }, { zones, groups, hosts }) {
    if (target) {
        const host = hosts.find((one) => one.group === group && one.target === target);
        const state = host?.maintenance === null ? shownState(host) : '';
        return [Number(DOWN.includes(state)), Number(SHOWN_NOT_UP.includes(state)), 1];
    }
    const parts = site ? zones.filter(({ labels }) => labels?.[0]?.[1] === site[1]) : groups.filter(({ name }) => name === group);
    return parts.reduce(
        ([down, notUp, total], part) => [down + part.down, notUp + part.notUp, total + part.hosts.length - part.inMaintenance],
        [0, 0, 0],
    );
}

/**
 * Returns colours and texts such as `r01 lossy`, or only `lossy` if the incident is that of the
 * whole row. Those that page come first, in the colour of their headline.
 * @param {import('./smoke-grid.js').Graph} graph
 * @param {Present['incidents']} incidents
 * @returns {string[][]}
 */
function symptomsOf({ zone: [site], group, target }, incidents) {
    const [name, value] = site ?? (target ? ['target', `${group}/${target}`] : ['group', group]);
    const whole = `${name}=${value}`;
    return incidents
        .filter(({ kind, until, scope, labels }) => kind in SYMPTOMS && !until && (scope === whole || labels[name] === value))
        .sort((one, other) => Number(other.severity === 'critical') - Number(one.severity === 'critical'))
        .map((incident) => {
            const symptom = SYMPTOMS[incident.kind];
            const text = incident.scope === whole ? symptom : `${subjectOf(incident).split('=').at(-1)} ${symptom}`;
            return incident.severity === 'critical' ? ['dead', `${text} (critical)`] : ['overloaded', text];
        });
}
