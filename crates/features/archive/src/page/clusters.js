// The view of the archive: every cluster with its counts and open incidents.

import { ask } from './api.js';
import { severityMark } from './incidents.js';
import { stateMark } from './states.js';
import { table } from './table.js';
import { element, number, showParts, since } from './text.js';

/** The state of a host whose colour each state has. */
const COLOURS = { current: 'up', stale: 'critical', silent: 'dead' };

/** The counts of hosts, with the titles of their columns. */
const COUNTS = { up: 'Up', critical: 'Critical', down: 'Down', unknown: 'Unknown', maintenance: 'Maintenance' };

const page = document.querySelector('#page');

/** @typedef {{ severity: string, summary: string, peak: number, since: string, url: string }} Line */
/** @typedef {{ name: string, url: string, state: string, seen: string, age_seconds: number, hosts: Record<string, number>,
 *     open_incidents: number, incidents: Line[] }} Cluster */

/**
 * Asks for all clusters.
 * @returns {Promise<{ clusters: Cluster[] }>}
 */
export function load() {
    return ask('archive/clusters');
}

/**
 * Shows what was answered.
 * @param {{ clusters: Cluster[] }} answer
 */
export function show({ clusters }) {
    const current = clusters.filter(({ state }) => state === 'current').length;
    const columns = ['State', 'Cluster', ...Object.values(COUNTS), 'Incidents', 'Last seen'];
    const incidents = clusters.flatMap((cluster) => cluster.incidents.map((incident) => ({ ...incident, cluster: cluster.name })));
    const rank = ({ severity }) => ['critical', 'warning', 'info'].indexOf(severity);
    const shared = ({ peak }) => Number(peak > 1);
    incidents.sort((one, other) => rank(one) - rank(other) || shared(other) - shared(one) || other.since.localeCompare(one.since));
    const line = (incident) => [severityMark(incident), incident.cluster, link(incident.url, incident.summary), since(incident)];
    const more = clusters.reduce((sum, { open_incidents: open }) => sum + open, 0) - incidents.length;
    const rest = more > 0 ? `${number(more)} more are on the pages of their clusters.` : '';
    const note = incidents.length === 0 ? 'No cluster has an open incident.' : rest;
    showParts(page, [
        [0, () => element('h1', {}, 'All clusters')],
        [clusters, () => table(`${current} of ${clusters.length} clusters are current`, columns, clusters.map(row))],
        [incidents, () => table('Open incidents', ['Severity', 'Cluster', 'Incident', 'Since'], incidents.map(line))],
        [note, () => element('p', { className: 'note' }, note)],
    ]);
}

/**
 * @param {Cluster} cluster
 * @returns {(string | HTMLElement)[]}
 */
function row({ name, url, state, seen, age_seconds: age, hosts, open_incidents: open }) {
    const counts = Object.keys(COUNTS).map((key) => number(hosts[key]));
    return [stateMark(COLOURS[state], state), link(url, name), ...counts, number(open), since({ since: seen, age_seconds: age })];
}

/**
 * Links to the page of another cluster. Anybody who can write to the database chooses the address.
 * @param {string} url
 * @param {string} text
 * @returns {string | HTMLElement}
 */
function link(url, text) {
    return /^https?:\/\//.test(url) ? element('a', { href: url }, text) : text;
}
