// One host: its state, since when and why, its pings and services, and the opinion of each monitor of a cluster.

import { actionNotes } from './action-notes.js';
import { addressOf } from './address.js';
import { ask } from './api.js';
import { lastEvents } from './events.js';
import { answerOf, drawPart } from './failures.js';
import * as features from './features.js';
import { askHeadlines } from './incidents.js';
import { delayText, jitterText, lossText } from './measures.js';
import { pagingSentence } from './paging.js';
import { pings } from './pings.js';
import { withSlowness } from './slow.js';
import { askSmoke, smokeSection, smokeSignature } from './smoke.js';
import { hostMark, serviceMark, stateAfter, stateMark } from './states.js';
import { list, table } from './table.js';
import { duration, element, milliseconds, number, serviceCause, showParts, since, withAuthor } from './text.js';
import { timeline } from './timeline.js';
import { maintenanceButton, silenceButton } from './window-actions.js';
import { selectorOfLabel } from './zones.js';

/** How many changes are listed. */
const LISTED = 20;

/** For this long after a failure or an action, the changes come before the graphs, ms. */
const RECENT = 24 * 3_600_000;

/** The timeline needs more. */
const askChanges = lastEvents(300);

const page = document.querySelector('#page');

/** What the monitor said of a target that it does not have, and its fleet then. Only with another fleet the answer can be another one. */
let missing = null;

/** Asks for a target and its changes. One that was removed has only these. */
export async function load(view, fleet, monitor) {
    const { group, target } = view;
    // Proxies decode, merge or refuse the slashes of a name in the path.
    const path = `${group}${target}`.includes('/') ? `target?${new URLSearchParams({ group, target })}` : ['targets', group, target].map(encodeURIComponent).join('/');
    const [found, changes, smoke] = await Promise.all([find(path, fleet), askChanges({ group, target, actions: true }), monitor.then(() => askSmoke(view))]);
    if (!found && !changes.length) {
        throw missing.problem;
    }
    const ofFeatures = Promise.all(Object.values(found ? features : {}).flatMap(({ partOfHost }) => partOfHost?.(view) ?? []));
    const [open, parts] = await Promise.allSettled([found?.state === 'up' ? askHeadlines(view) : null, ofFeatures]);
    return { found: found && withSlowness(found, open.value?.incidents ?? []), changes, smoke, open, parts };
}

/** Returns the target with this path, or `null` if the monitor does not have it. */
async function find(path, fleet) {
    if (missing?.path === path && missing.fleet === fleet) {
        return null;
    }
    return ask(path).catch((problem) => {
        if (problem.cause !== 404) {
            throw problem;
        }
        missing = { path, fleet, problem };
        return null;
    });
}

/** Shows what was answered. */
export function show({ found, changes, smoke, open, parts }, { group, target }, monitor) {
    drawPart('the incidents', () => answerOf(open));
    drawPart('the jobs', () => answerOf(parts));
    const name = [
        [group, () => element('nav', { ariaLabel: 'Group' }, element('a', { href: addressOf({ group }) }, group))],
        [target, () => element('h1', {}, target)],
    ];
    const past = [changes, () => history(changes.slice(0, LISTED), `${group}/${target}`)];
    const graph = [smokeSignature(smoke), () => smokeSection(smoke, Math.min(1000, page.clientWidth))];
    if (found === null) {
        showParts(page, [...name, [null, () => element('p', { className: 'verdict' }, 'This host is no longer monitored.')], graph, past]);
        return;
    }
    const begin = beginning(found, changes);
    const { state, cause, flapping, maintenance } = found;
    const isSilenced = found.paging?.state === 'excused' && found.paging.incident;
    const canBeSilenced = maintenance === null && !isSilenced && (found.behind || ['dead', 'zombie'].includes(state));
    // In its first hour the scale of the states changes all the time.
    const moment = monitor.age_seconds < 3600 ? Date.now() : Math.floor(Date.now() / 60_000);
    const isEventful = changes.some(({ time, to, action }) => (action || ['dead', 'zombie'].includes(to)) && Date.now() - Date.parse(time) < RECENT);
    showParts(page, [
        ...name,
        [[state, found.behind, begin, cause, flapping, maintenance, found.paging, found.lossy && found.loss, found.mtu_limit, found.actions], () => verdict(found, begin)],
        [[group, canBeSilenced, maintenance === null], () => buttons(found, canBeSilenced)],
        // The age of the last beat is news, too.
        [[found.services, found.services.map((service) => service.beat_age_seconds)], () => services(found.services)],
        ...(parts.value ?? []),
        ...(isEventful ? [past] : []),
        [found.recent_rtt_seconds, () => pings(found)],
        graph,
        [[changes, state, moment], () => timeline(found, changes, monitor.age_seconds)],
        [[found.pings, found.rtt_seconds, found.cpu_load], () => properties(found)],
        // Apart from the figures, so that no ping replaces a link under the pointer.
        [found.labels, () => labelLinks(found.labels)],
        [found.votes, () => monitors(found.votes)],
        ...(isEventful ? [] : [past]),
    ]);
}

/** Returns since when a host has its state. The monitor counts `up` from its own start, but the history knows the change before that. */
function beginning(found, changes) {
    const last = changes.find(({ service, action, from, to }) => service === null && !action && from !== to);
    const isOlder = found.state === 'up' && last?.to === 'up' && Date.parse(last.time) < Date.parse(found.since);
    const earlier = isOlder ? (Date.parse(found.since) - Date.parse(last.time)) / 1000 : 0;
    return { since: isOlder ? last.time : found.since, age_seconds: found.age_seconds + earlier };
}

function buttons({ group, target, maintenance }, canBeSilenced) {
    const hosts = `${group}/${target}`;
    const windows = maintenance === null ? null : element('a', { href: addressOf({ page: 'maintenance' }) }, 'See or end its window');
    return element('p', { className: 'buttons' }, canBeSilenced ? silenceButton({ hosts }, target) : null, maintenanceButton(hosts, target), windows);
}

function verdict(found, begin) {
    const maintenance = found.maintenance === null ? '' : ` In maintenance: ${withAuthor(found.maintenance, found.maintenance_author)}.`;
    const flapping = found.flapping ? ' It goes down again and again.' : '';
    const lossy = found.lossy ? ` It is lossy: ${Math.round(100 * found.loss)} % of its last 60 pings were lost.` : '';
    const mtu = found.mtu_limit ? ` Packets above ${found.mtu_limit} bytes are lost.` : '';
    const elsewhere = found.elsewhere ? ' Only other monitors observe it. Their pages tell more.' : '';
    return element(
        'p',
        { className: 'verdict' },
        hostMark(found),
        ' since ',
        since(found.slow ?? begin),
        `: ${found.cause}.${lossy}${mtu}${flapping}${maintenance}${elsewhere}`,
        ...actionNotes(found),
        ...(found.paging ? [element('br'), pagingSentence(found.paging)] : []),
    );
}

function properties(found) {
    const percent = (share) => share !== null && `${(100 * share).toFixed(1)} %`;
    const { pings, worst_path: path, rtt_quantiles: rtt } = found;
    // What the last answer told is old then. A single missed ping says nothing.
    const isSilent = found.missed > 1 || found.state === 'dead';
    const within = ([share, seconds]) => `${100 * share} % within ${milliseconds(seconds)}`;
    return list([
        ['address', found.address ?? 'not known'],
        ['last round trip', found.rtt_seconds !== null && delayText(found.rtt_seconds)],
        ['spent in the host', hostTime(found)],
        ['usual round trip', found.usual_rtt_seconds !== null && milliseconds(found.usual_rtt_seconds)],
        ['jitter', jitterText(found)],
        ['loss', found.loss !== null && `${lossText(found.loss)} of the last 60 pings, without outages`],
        ['round trips', rtt && Object.entries(rtt).map(within).join(', ')],
        ['pings', pings && `${number(pings.sent)} sent, ${number(pings.answered)} answered, ${number(pings.late)} of these late`],
        ['paths', path && `from port ${path.source_port} ${percent(path.loss)} are lost, more than from others`],
        ['CPU load', !isSilent && percent(found.cpu_load)],
        ['memory used', !isSilent && percent(found.memory_used)],
    ]);
}

function labelLinks(labels) {
    const link = (name) => element('a', { href: addressOf({ label: selectorOfLabel(name, labels) }), title: 'all with this label' }, labels[name]);
    return list(Object.keys(labels).map((name) => [name, link(name)]));
}

/** An agent reports when it received a ping and when it replied. */
function hostTime({ host_time_seconds: own, rtt_seconds: rtt }) {
    const isKnown = typeof own === 'number' && rtt > 0 && own <= rtt;
    return isKnown && `${delayText(own)} of that (${lossText(own / rtt)}); the network took ${delayText(rtt - own)}`;
}

function services(services) {
    const rows = services.map((service) => {
        const age = service.beat_age_seconds;
        return [service.service, serviceMark(service), since(service), serviceCause(service.service, service.cause), age === null ? 'never' : `${duration(age)} ago`];
    });
    return table('Services', ['Service', 'State', 'Since', 'Why', 'Last beat'], rows);
}

function monitors(votes) {
    const rows = votes.map(({ monitor, state }) => [monitor, state ? stateMark(state) : 'cannot tell']);
    return table('What each monitor sees', ['Monitor', 'State'], rows);
}

function history(changes, host) {
    const rows = changes.map((event) => [
        since({ since: event.time }),
        event.service ?? '',
        event.action ? 'action' : event.to ? stateMark(stateAfter(event)) : 'removed',
        event.service ? serviceCause(event.service, event.explanation) : event.explanation,
    ]);
    const all = element('a', { href: addressOf({ page: 'events', host }) }, 'all events');
    return table(element('span', {}, 'Changes ', all), ['Time', 'Service', 'State', 'Why'], rows);
}
