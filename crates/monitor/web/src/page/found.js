// What a search finds besides hosts: groups, labels, services, and what features have, such as jobs.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { element, update } from './text.js';
import { selectorOfLabel } from './zones.js';

/** @typedef {{ title: string, links: { name: string, view: object }[] }} Matches Those of one kind. */
/** @typedef {{ search?: (text: string, limit: number) => Promise<Matches> }} Feature */

/** How many matches of a kind are shown. */
const LISTED = 8;

const list = /** @type {HTMLElement} */ (document.querySelector('#found'));

/**
 * Asks for the matches that the page does not have.
 * @param {{ text: string }} view
 * @param {Feature[]} features
 * @returns {Promise<Matches[]>}
 */
export async function askFound({ text }, features) {
    return text ? Promise.all([searchServices(text), ...features.flatMap(({ search }) => search?.(text, LISTED + 1) ?? [])]) : [];
}

/**
 * @param {string} text
 * @returns {Promise<Matches>}
 */
async function searchServices(text) {
    /** @type {{ services: { service: string }[] }} */
    const { services } = await ask('services/names', { text, limit: LISTED + 1 });
    return { title: 'Services', links: services.map(({ service }) => ({ name: service, view: { page: 'services', service } })) };
}

/**
 * Shows a line for each kind that has matches.
 * @param {{ text: string }} view
 * @param {{ name: string }[]} groups
 * @param {import('./search.js').Host[]} hosts Those that were found.
 * @param {Matches[]} others
 */
export function showFound({ text }, groups, hosts, others) {
    /** @type {(name: string) => boolean} */
    const matches = (name) => Boolean(text) && name.toLowerCase().includes(text.toLowerCase());
    const selectors = hosts.flatMap(({ labels }) => Object.keys(labels).filter((name) => matches(labels[name])).map((name) => selectorOfLabel(name, labels)));
    const kinds = [
        { title: 'Groups', links: groups.filter(({ name }) => matches(name)).map(({ name }) => ({ name, view: { group: name } })) },
        { title: 'Labels', links: [...new Set(selectors)].map((label) => ({ name: label, view: { label } })) },
        ...others,
    ];
    update(list, kinds.filter(({ links }) => links.length > 0).map((kind) => [JSON.stringify(kind), () => line(kind)]));
}

/**
 * @param {Matches} matches
 * @returns {HTMLElement}
 */
function line({ title, links }) {
    const shortestFirst = links.toSorted((one, other) => one.name.length - other.name.length || one.name.localeCompare(other.name));
    const shown = shortestFirst.slice(0, LISTED).map(({ name, view }) => element('a', { href: addressOf(/** @type {any} */ (view)) }, name));
    return element('li', { className: 'choices' }, element('b', {}, title), ...shown, links.length > LISTED ? 'and more' : null);
}
