// The view of the fleet: its map, who is not up, what they have in common, and what has changed.

import { showDrained } from './action-notes.js';
import { addressOf } from './address.js';
import { askChanges, showChanges } from './changes.js';
import { askCommon, showCommon } from './common.js';
import { showCounts } from './counts.js';
import { delayReader, figureTexts, showDelays } from './delays.js';
import { showDown } from './down.js';
import { answerOf, drawPart } from './failures.js';
import * as features from './features.js';
import { askFound, showFound } from './found.js';
import { askHosts, showHosts } from './hosts.js';
import { askHeadlines, showHeadlines } from './incidents.js';
import { showMap } from './map.js';
import { incidentsIn, showPlace } from './place.js';
import { askSites, showSites } from './sites.js';
import { askSmoke, smokeSection, smokeSignature } from './smoke.js';
import { askGrid, gridSection, gridSignature } from './smoke-grid.js';
import { SHOWN_NOT_UP, stateName } from './states.js';
import { element, number, update } from './text.js';
import { arrangement, askZones, isByZone, showArrangements, zoneNamed } from './zones.js';

/** How many groups are listed. */
const LISTED = 12;

const [counts, news, graph, graphs, beside] = ['#counts', '#news', '#smoke', '#graphs', '#beside'].map((selector) => document.querySelector(selector));
const [table, note] = ['tbody', 'p'].map((selector) => document.querySelector(`#beside ${selector}`));

/** The zones that were asked for last, and for which view. */
let known = null;

/** The groups that were shown last, and their delay and loss by name. */
let [listed, figures] = [[], new Map()];

const [askDelays, askFleetDelays] = [delayReader(), delayReader()];

const zonesKey = (view) => JSON.stringify([arrangement(view), view.group, view.label, view.heat]);

/** Asks for what is listed below the map. */
export async function load(view, _, monitor) {
    // The rows of sites need the zones even if the map shows groups.
    const zones = monitor.then(() => askZones(isByZone(view) ? view : { ...view, by: '' }));
    const delays = askDelays(view);
    const hosts = delays.catch(() => ({ targets: Infinity })).then(({ targets }) => askHosts(view, targets));
    const ofGroups = view.group && !view.label ? askFleetDelays({}) : delays;
    // The usual range depends on the monitor.
    const [smoke, grid, sites] = [askSmoke, askGrid, askSites].map((askFor) => monitor.then(() => askFor(view)));
    const results = await Promise.allSettled([hosts, askCommon(view), askChanges(view), askHeadlines(view), zones, smoke, grid, delays, ofGroups, askFound(view, Object.values(features)), sites]);
    // A mistake in the address concerns the whole view.
    const refusal = results.find(({ reason }) => [400, 404].includes(reason?.cause));
    if (refusal) {
        throw refusal.reason;
    }
    return results;
}

/** Shows the lists. Each part fails only with its own request. */
export function show([hosts, common, changes, incidents, zones, smoke, grid, delays, ofGroups, found], view) {
    const report = smoke.value?.report;
    const zone = view.label && report?.scope ? zoneNamed(report.scope) : [];
    const open = incidents.value?.incidents ?? [];
    const width = counts.parentElement.clientWidth;
    drawPart('the heading', () => showPlace(view, zone));
    const here = (answer) => incidentsIn(answer, zone, report?.incidents ?? []);
    const parts = view.label ? (zones.value ?? []) : listed.filter(({ name }) => !view.group || name === view.group);
    const isFiltered = view.state || view.text || view.maintenance;
    drawPart('what is down', () => showDown(isFiltered ? [] : parts, hosts.value?.targets ?? [], here({ incidents: open }).incidents[0]));
    drawPart('the incidents', () => showHeadlines(here(answerOf(incidents))));
    showDrained(!(view.group || view.label));
    drawPart('the map', () => {
        showArrangements(view);
        known = answerOf(zones) && isByZone(view) ? { zones: zones.value, key: zonesKey(view) } : null;
        showZones(view);
    });
    showSites({ zones: zones.value ?? [], groups: listed, hosts: hosts.value?.targets ?? [], incidents: open });
    drawPart('the graph', () => update(graph, [[smokeSignature(answerOf(smoke)), () => smokeSection(smoke.value, width)]]));
    drawPart('the small graphs', () => update(graphs, [[gridSignature(answerOf(grid)), () => gridSection(grid.value, width)]]));
    drawPart('the hosts', () => showHosts(answerOf(hosts), view, open, downInMaintenance(listed)));
    drawPart('the matches', () => showFound(view, listed, hosts.value?.targets ?? [], answerOf(found)));
    drawPart('the delays', () => showDelays(answerOf(delays), hosts.value?.isTrouble));
    drawPart('the groups', () => {
        figures = new Map(answerOf(ofGroups).groups.map((group) => [group.group, group]));
        listGroups(listed, view);
    });
    drawPart('the common labels', () => showCommon(answerOf(common)));
    drawPart('the changes', () => showChanges(answerOf(changes), view));
}

/** Shows the states of all hosts: as numbers, as a map, and by group. */
export function showGroups(groups, view) {
    const shown = groups.filter((group) => !view.group || group.name === view.group);
    // Groups and changes are those of the whole fleet.
    beside.hidden = Boolean(view.label);
    if (!view.label) {
        showStates(shown, view);
    }
    if (isByZone(view)) {
        showZones(view);
    } else {
        showMap(shown, view);
    }
    listed = groups;
    listGroups(groups, view);
}

/** Shows the map by zones, once they have arrived. With a label they are only a part of the fleet, and so are the numbers. */
function showZones(view) {
    if (known?.key === zonesKey(view)) {
        showMap(known.zones, view);
        if (view.label) {
            showStates(known.zones, view);
        }
    }
}

/** Shows how many hosts of these groups or zones are in each state. */
function showStates(shown, view) {
    const total = (state) => shown.reduce((sum, group) => sum + group.counts[state], 0);
    const inMaintenance = shown.reduce((sum, group) => sum + group.inMaintenance, 0);
    const knownDead = shown.reduce((sum, group) => sum + group.knownDead, 0);
    showCounts(counts, total, view, inMaintenance, knownDead);
    const trouble = SHOWN_NOT_UP.filter((state) => total(state) > 0).map((state) => `${number(total(state))} ${stateName(state)}`);
    news.textContent = trouble.join(', ') || `no host is down${downInMaintenance(shown) > 0 ? ' outside maintenance' : ''}`;
}

function downInMaintenance(groups) {
    return groups.reduce((sum, group) => sum + group.downInMaintenance, 0);
}

/** Lists the groups, first those with the largest share of hosts that are not up. */
function listGroups(groups, view) {
    const share = (group) => group.notUp / Math.max(1, group.hosts.length);
    const worstFirst = [...groups].sort((one, other) => share(other) - share(one));
    const row = (group) => {
        const link = element('a', { href: addressOf({ ...view, group: group.name }), title: group.name }, group.name);
        const cells = [group.notUp, group.hosts.length].map((count) => element('td', {}, number(count)));
        return element('tr', {}, element('th', { scope: 'row' }, link), ...cells, ...figureTexts().map(() => element('td', { className: 'figure' })));
    };
    const signature = (group) => [group.name, group.notUp, group.hosts.length, location].join();
    update(
        table,
        worstFirst.slice(0, LISTED).map((group) => [signature(group), () => row(group)]),
    );
    [...table.rows].forEach((row, at) => {
        const texts = figureTexts(figures.get(worstFirst[at].name));
        row.querySelectorAll('.figure').forEach((cell, column) => (cell.textContent = texts[column]));
    });
    const others = worstFirst.slice(LISTED);
    const troubled = others.filter((group) => group.notUp > 0).length;
    const trouble = troubled ? `in ${number(troubled)} of them hosts are not up` : 'all their hosts are up';
    note.textContent = others.length ? `${number(others.length)} more: ${trouble}` : '';
}
