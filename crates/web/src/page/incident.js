// The page of one incident: its evidence, its course and its members.

import { addressOf, selectorOf } from './address.js';
import { ask } from './api.js';
import { incidentLink, severityMark, symptom } from './incidents.js';
import { stateMark } from './states.js';
import { list, table } from './table.js';
import { element, number, showParts, since } from './text.js';

/** The first step for each kind, as in the runbooks. */
const ADVICE = {
    down: 'Check power and network. If plain ping works, the agent is down or a firewall blocks UDP 4862.',
    zombie: 'Check that the agent runs. If it does, suspect memory exhaustion or a hung disk.',
    service: 'Check the service. The log of its agent says why its check fails.',
    loss: 'The hosts are alive. Check the error and drop counters of the links that they share, and whether one is congested.',
    mtu: 'Compare the MTU of each link and tunnel on the path, and check that ICMP errors are not filtered.',
    flapping: 'Look for reboots, a loose cable or a duplicate address.',
    slow: 'Check for congestion, a changed route, and CPU and memory load. If the hosts are just distant, raise late_after.',
    disputed: 'The hosts are alive. Check the routes and firewalls between them and the monitors.',
    partition: 'The hosts are alive, but do not reach each other. Check the links, routes and firewalls between these zones.',
    job: 'Read the log of the job and of its scheduler. The incident ends with the next successful run.',
};

const page = document.querySelector('#page');

/**
 * Asks for the incident.
 * @param {{ incident: string }} view
 * @returns {Promise<object>}
 */
export function load({ incident }) {
    return ask(`incidents/${encodeURIComponent(incident)}`);
}

/**
 * Shows the incident.
 * @param {object} incident
 */
export function show(incident) {
    const { members, timeline, ...report } = incident;
    showParts(page, [
        [incident.scope, () => element('h1', {}, incident.scope)],
        [report, () => element('p', { className: 'verdict' }, severityMark(incident), ': ', symptom(incident))],
        [report, () => list(facts(incident))],
        [[timeline, incident.ended], () => table('Timeline', ['Time', 'Event'], course(incident))],
        [members, () => table(membersTitle(incident), ['State now', 'Host', 'Why'], members.map(memberRow))],
    ]);
}

/**
 * @param {object} incident
 * @returns {[string, ?(string | HTMLElement)][]}
 */
function facts(incident) {
    const { evidence, follows, successors, labels, selector, kind, until } = incident;
    const { parent, behind, path, elsewhere } = evidence;
    const links = (references) =>
        references.length > 0 && element('span', {}, ...references.flatMap((one) => [incidentLink(one), ' ']));
    const state = kind === 'loss' ? 'lossy' : '';
    const isGroup = selector.length === 1 && selector[0][0] === 'group';
    const label = selector.map(([name, value]) => selectorOf(name, value)).join();
    const hosts = addressOf(isGroup ? { group: selector[0][1], state } : { label, state });
    const ofHost = labels.target && addressOf({ group: labels.group, target: labels.target });
    const graph = ['loss', 'slow'].includes(kind) && (ofHost || (selector.length > 0 && hosts));
    return [
        ['Since', since(incident)],
        ['Until', until && since({ since: until })],
        ['Dead parent', parent && element('span', {}, hostLink(parent), `, with ${number(behind)} hosts behind it`)],
        ['Trace', path],
        ['Elsewhere', elsewhere?.[1] > 0 && `${number(elsewhere[0])} of ${number(elsewhere[1])} hosts had the same symptom when it opened`],
        ['Grew out of', links(follows)],
        ['Continued as', links(successors)],
        ['Shared labels', Object.entries(labels).map((label) => label.join('=')).join(', ')],
        ['Hosts', selector.length > 0 && element('a', { href: hosts }, `all that are ${state || 'not up'} now`)],
        ['Graph', graph && element('a', { href: graph }, 'delay and loss')],
        ['Job', kind === 'job' && element('a', { href: addressOf({ page: 'jobs', job: incident.scope.replace('job=', '') }) }, 'its last runs')],
        ['Mesh', incident.mesh && element('a', { href: addressOf({ page: 'mesh', from: incident.mesh[0], to: incident.mesh[1] }) }, 'the matrix and the failing pairs of hosts')],
        ['First step', !until && ADVICE[kind]],
    ];
}

/**
 * @param {object} incident
 * @returns {(string | HTMLElement)[][]}
 */
function course({ since: began, timeline, ended }) {
    const size = ({ affected }, at) => (affected === 0 ? 'recovered' : `${at === 0 ? 'opened: ' : ''}${number(affected)} affected`);
    const rows = [[began, 'first symptom'], ...timeline.map((step, at) => [step.time, size(step, at)]), [ended, 'closed']];
    return rows.filter(([time]) => time).map(([time, event]) => [since({ since: time }), event]);
}

/**
 * @param {{ members: object[], peak: number }} incident
 * @returns {string}
 */
function membersTitle({ members, peak }) {
    return members.length < peak ? `${number(members.length)} of its ${number(peak)} members` : 'Members';
}

/**
 * @param {{ group: string, target: string }} host
 * @returns {HTMLElement}
 */
function hostLink({ group, target }) {
    return element('a', { href: addressOf({ group, target }) }, target);
}

/**
 * @param {{ group: string, target: string, state: ?string, cause: ?string }} member
 * @returns {(string | HTMLElement)[]}
 */
function memberRow(member) {
    return [member.state ? stateMark(member.state) : 'removed', hostLink(member), member.cause ?? ''];
}
