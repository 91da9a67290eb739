// The smoke graph of an incident of loss or delay.

import { addressOf } from './address.js';
import { withParameters } from './choices.js';
import { askSmoke, smokeSection } from './smoke.js';
import { element } from './text.js';
import { selectorOfZone, zoneWith } from './zones.js';

/** The graph has at least so much time before and after the incident, in ms, so that the usual level shows. */
const MARGIN = 30 * 60_000;

/** @typedef {import('./incidents.js').Incident & { selector: string[][], members: { group: string, target: string }[] }} Detail */

/** The incident that was shown last, and whose graph it has. That stays the same although the order of its members changes. */
let last = null;

/**
 * Asks for the graph of an incident; `null` if it is of another kind. The monitor's own pings do not show what the mesh has found.
 * @param {Detail} incident
 * @param {{ since: string, until: string }} view
 * @returns {Promise<?import('./smoke.js').Smoke>}
 */
export async function askGraph(incident, { since, until }) {
    if (!['loss', 'slow'].includes(incident.kind) || incident.mesh) {
        return null;
    }
    const range = since || until ? { since, until } : around(incident);
    let smoke = null;
    for (const subject of last?.id === incident.id ? [last.subject] : subjects(incident)) {
        smoke = await askSmoke({ ...subject, ...range });
        if (smoke.report) {
            last = { id: incident.id, subject };
        }
        if (!smoke.report?.missing) {
            break;
        }
    }
    return smoke;
}

/**
 * Returns what may have a graph of the incident, the most fitting first. A scope such as a network has no history of its own.
 * @param {Detail} incident
 * @returns {import('./smoke.js').View[]}
 */
function subjects({ selector, members: [member], labels }) {
    const isGroup = selector.length === 1 && selector[0][0] === 'group';
    const zone = zoneWith(labels);
    return [
        selector.length > 0 && (isGroup ? { group: selector[0][1] } : { label: selectorOfZone(selector) }),
        member && { group: member.group, target: member.target },
        zone.length > 0 && { label: selectorOfZone(zone) },
        member && { group: member.group },
    ].filter(Boolean);
}

/**
 * Returns the time of an incident with a margin. It does not change from one refresh to the next.
 * @param {Detail} incident
 * @returns {{ since: string, until: string }}
 */
function around({ since, until }) {
    const [begin, end] = [Date.parse(since), until && Date.parse(until)];
    const margin = Math.max(MARGIN, end ? (end - begin) / 4 : 0);
    return { since: new Date(begin - margin).toISOString(), until: end ? new Date(end + margin).toISOString() : '' };
}

/**
 * Returns the section with the graph. Its title leads to the page of the host, group or zone.
 * @param {?import('./smoke.js').Smoke} smoke
 * @param {number} width
 * @returns {HTMLElement}
 */
export function graphSection(smoke, width) {
    const section = smokeSection(smoke, width);
    if (smoke?.report?.scope) {
        const { since, until, ...subject } = smoke.parameters;
        const link = element('a', { href: withParameters({ since, until }, addressOf(subject)) }, smoke.report.scope);
        section.querySelector('h2').replaceChildren('Delay and loss of ', link);
    }
    return section;
}
