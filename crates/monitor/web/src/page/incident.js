// The page of one incident: its evidence, its course and its members.

import { actionSentence } from './action-notes.js';
import { addressOf, selectorOf } from './address.js';
import { ask } from './api.js';
import { warningList, warningsOf } from './banners.js';
import { askGraph, graphSection } from './incident-graph.js';
import { incidentLink, notifiedText, severityMark, silenceText, subjectOf, symptom } from './incidents.js';
import { servingList } from './serving.js';
import { smokeSignature } from './smoke.js';
import { shownState, stateMark } from './states.js';
import { list, table } from './table.js';
import { element, hostName, number, showParts, since, withAuthor } from './text.js';
import { endButton, silenceButton } from './window-actions.js';

const page = document.querySelector('#page');

/**
 * Asks for the incident and its graph.
 * @param {{ incident: string, since: string, until: string }} view
 * @param {?number} _fleet
 * @param {Promise<object>} monitor Tells the topology.
 * @returns {Promise<{ incident: object, smoke: ?object }>}
 */
export async function load(view, _fleet, monitor) {
    const [incident] = await Promise.all([ask(`incidents/${encodeURIComponent(view.incident)}`), monitor]);
    return { incident, smoke: await askGraph(incident, view) };
}

/**
 * Shows the incident.
 * @param {{ incident: object, smoke: ?object }} answer
 * @param {object} _view
 * @param {object} monitor
 */
export function show({ incident, smoke }, _view, monitor) {
    const { members, timeline, serving, silences, ...report } = incident;
    const canBeSilenced = !incident.until && !incident.silenced && !incident.ended_silence;
    const warnings = warningsOf(monitor);
    showParts(page, [
        [incident.scope, () => element('h1', {}, subjectOf(incident))],
        [report, () => element('p', { className: 'verdict' }, severityMark(incident), ': ', symptom(incident))],
        [serving, () => servingList(serving)],
        [canBeSilenced, () => element('p', { className: 'buttons', hidden: !canBeSilenced }, silenceButton({ incident: incident.id }, subjectOf(incident)))],
        [silences, () => element('div', {}, ...silences.map(silenceLine))],
        [warnings, () => warningList(warnings)],
        [report, () => list(facts(incident))],
        [smokeSignature(smoke), () => graphSection(smoke, Math.min(1000, page.clientWidth))],
        [[timeline, incident.actions, incident.ended, incident.silenced, incident.ended_silence], () => table('Timeline', ['Time', 'Event'], course(incident))],
        [members, () => table(membersTitle(incident), ['State now', 'Host', 'Why'], members.map(memberRow))],
    ]);
}

/**
 * @param {import('./window-actions.js').Window} window
 * @returns {HTMLElement}
 */
function silenceLine(window) {
    const hosts = window.targets === 1 ? '1 host is' : `${number(window.targets)} hosts are`;
    const text = window.silence ? silenceText(window) : `${hosts} in maintenance: ${withAuthor(window.reason, window.author)}`;
    return element('p', { className: 'buttons silence' }, element('span', {}, `${text[0].toUpperCase()}${text.slice(1)}.`), endButton(window));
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
    const sort = { loss: 'loss', slow: 'rtt' }[kind];
    const isGroup = selector.length === 1 && selector[0][0] === 'group';
    const label = selector.map(([name, value]) => selectorOf(name, value)).join();
    const hosts = addressOf(isGroup ? { group: selector[0][1], state, sort } : { label, state, sort });
    return [
        ['First step', incident.first_step],
        ['Notified', notifiedText(incident)],
        ['Tried', incident.tried && actionSentence(incident.tried)],
        ['Rule', incident.reason && `${incident.rule}: ${incident.reason}`],
        ['Since', since(incident)],
        ['Until', until && since({ since: until })],
        ['Parent that failed', parent && element('span', {}, hostLink(incident.members.find(({ group, target }) => group === parent.group && target === parent.target) ?? parent), `, with ${number(behind)} hosts behind it`)],
        ['Trace', path],
        ['Elsewhere', elsewhere?.[1] > 0 && `${number(elsewhere[0])} of ${number(elsewhere[1])} hosts had the same symptom when it opened`],
        ['Grew out of', links(follows)],
        ['Continued as', links(successors)],
        ['Shared labels', Object.entries(labels).map((label) => label.join('=')).join(', ')],
        ['Hosts', selector.length > 0 && element('a', { href: hosts }, kind === 'slow' ? 'the slowest now' : `all that are ${state || 'not up'} now`)],
        ['Job', kind === 'job' && element('a', { href: addressOf({ page: 'jobs', job: incident.scope.replace(/^job=(\*\/)?/, '') }) }, 'its last runs')],
        ['Mesh', incident.mesh && element('a', { href: addressOf({ page: 'mesh', from: incident.mesh[0], to: incident.mesh[1] }) }, 'the matrix and the failing pairs of hosts')],
    ];
}

/**
 * @param {object} incident
 * @returns {(string | HTMLElement)[][]}
 */
function course({ since: began, timeline, actions, ended, until, successors, rule, withdrawn, continued, onset, ending, silenced, ended_silence: endedSilence }) {
    const noticed = ending === 'usual' ? 'the new delay now counts as usual' : 'recovery noticed';
    const recovered = ending ? noticed : 'recovered';
    // The end of an outage leaves out the hosts that stay down.
    const isMoved = (step) => continued || successors.length > 0 && until < step.time;
    const over = (step) => (isMoved(step) ? 'continued in another incident' : recovered);
    const first = onset === 'noticed' ? 'noticed' : 'first symptom';
    const none = (step) => (step.withdrawn || withdrawn > 0 ? 'none affected; hosts were removed or are in maintenance' : over(step));
    const what = rule === 'restarts' ? 'restarted' : 'affected';
    const size = (step, at) => (step.affected === 0 ? none(step) : `${at === 0 ? 'opened: ' : ''}${number(step.affected)} ${what}`);
    const sizes = timeline.map((step, at) => [step.time, size(step, at)]);
    const silence = silenced ?? endedSilence;
    const silences = silence ? [[silence.since, silenceText(silence)], [silence.until, 'the silence was ended']] : [];
    const rows = [[began, first], ...silences, ...sizes, ...actions.map(({ time, text }) => [time, text]), [ended, 'closed']].filter(([time]) => time);
    rows.sort(([one], [other]) => Date.parse(one) - Date.parse(other));
    return rows.map(([time, event]) => [since({ since: time }), event]);
}

/**
 * @param {{ members: object[], peak: number }} incident
 * @returns {string}
 */
function membersTitle({ members, peak }) {
    return members.length < peak ? `${number(members.length)} of its ${number(peak)} members` : 'Members';
}

/**
 * @param {{ group: string, target: string, ambiguous?: boolean }} host
 * @returns {HTMLElement}
 */
function hostLink({ group, target, ambiguous }) {
    return element('a', { href: addressOf({ group, target }) }, hostName({ group, target, ambiguous }));
}

/**
 * @param {{ group: string, target: string, state: ?string, behind: boolean, cause: ?string }} member
 * @returns {(string | HTMLElement)[]}
 */
function memberRow(member) {
    return [member.state ? stateMark(shownState(member)) : 'removed', hostLink(member), member.cause ?? ''];
}
