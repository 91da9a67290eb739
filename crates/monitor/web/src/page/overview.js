// The view of the fleet: its map, who is not up, what they have in common, and what has changed.

import { addressOf } from './address.js';
import { askChanges, showChanges } from './changes.js';
import { askCommon, showCommon } from './common.js';
import { showCounts } from './counts.js';
import { askHosts, showHosts } from './hosts.js';
import { askHeadlines, showHeadlines } from './incidents.js';
import { showMap } from './map.js';
import { askSmoke, smokeSection, smokeSignature } from './smoke.js';
import { SHOWN_NOT_UP, stateName } from './states.js';
import { element, number, update } from './text.js';
import { arrangement, askZones, isByZone, showArrangements } from './zones.js';

/** How many groups are listed. */
const LISTED = 12;

const [counts, news, graph] = ['#counts', '#news', '#smoke'].map((selector) => document.querySelector(selector));
const [table, note] = ['tbody', 'p'].map((selector) => document.querySelector(`#beside ${selector}`));

/** The zones that were asked for last, and what they are arranged by. */
let known = null;

/** Asks for what is listed below the map. */
export function load(view, _, monitor) {
    const zones = monitor.then(() => askZones(view));
    return Promise.all([askHosts(view), askCommon(view), askChanges(view), askHeadlines(view), zones, askSmoke(view)]);
}

/** Shows the lists. */
export function show([hosts, common, changes, incidents, zones, smoke], view) {
    showHeadlines(incidents);
    showArrangements(view);
    known = zones && { zones, by: arrangement(view) };
    if (zones) {
        showMap(zones, view);
    }
    update(graph, [[smokeSignature(smoke), () => smokeSection(smoke, counts.clientWidth)]]);
    showHosts(hosts, view);
    showCommon(common);
    showChanges(changes);
}

/** Shows the states of all hosts: as numbers, as a map, and by group. */
export function showGroups(groups, view) {
    const shown = groups.filter((group) => !view.group || group.name === view.group);
    const total = (state) => shown.reduce((sum, group) => sum + group.counts[state], 0);
    const inMaintenance = shown.reduce((sum, group) => sum + group.inMaintenance, 0);
    const knownDead = shown.reduce((sum, group) => sum + group.knownDead, 0);
    showCounts(counts, total, view, inMaintenance, knownDead);
    const trouble = SHOWN_NOT_UP.filter((state) => total(state) > 0).map((state) => `${number(total(state))} ${stateName(state)}`);
    news.textContent = trouble.join(', ') || 'no host is down';
    if (!isByZone(view)) {
        showMap(shown, view);
    } else if (known?.by === arrangement(view)) {
        showMap(known.zones, view);
    }
    listGroups(groups, view);
}

/** Lists the groups, first those with the largest share of hosts that are not up. */
function listGroups(groups, view) {
    const share = (group) => group.notUp / Math.max(1, group.hosts.length);
    const worstFirst = [...groups].sort((one, other) => share(other) - share(one));
    const row = (group) => {
        const link = element('a', { href: addressOf({ ...view, group: group.name }) }, group.name);
        const cells = [group.notUp, group.hosts.length].map((count) => element('td', {}, number(count)));
        return element('tr', {}, element('th', { scope: 'row' }, link), ...cells);
    };
    const signature = (group) => [group.name, group.notUp, group.hosts.length, location].join();
    update(
        table,
        worstFirst.slice(0, LISTED).map((group) => [signature(group), () => row(group)]),
    );
    const others = worstFirst.slice(LISTED);
    const troubled = others.filter((group) => group.notUp > 0).length;
    const trouble = troubled ? `in ${number(troubled)} of them hosts are not up` : 'all their hosts are up';
    note.textContent = others.length ? `${number(others.length)} more: ${trouble}` : '';
}
