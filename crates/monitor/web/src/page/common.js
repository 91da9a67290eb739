// What the hosts that are not up have in common.

import { addressOf, selectorOf } from './address.js';
import { ask } from './api.js';
import { NOT_UP, stateFilter } from './states.js';
import { element, number, update } from './text.js';

const line = document.querySelector('#common');

/** Asks for it; only of the whole fleet, and not while hosts are searched. */
export async function askCommon({ group, label, state, text, maintenance }) {
    return group || label || text || maintenance ? [] : (await ask('common', { state: stateFilter(state).state || NOT_UP.join() })).common;
}

/** Shows the labels that stand out. Each leads to the hosts that have it. */
export function showCommon(common) {
    const parts = common.map(({ label, value, targets, of }) => {
        const share = `${number(targets)} of ${number(of)}`;
        const name = element('a', { href: hostsWith(label, value) }, `${label} ${value}`);
        return [[label, value, share].join(), () => element('li', {}, name, ` ${share}`)];
    });
    update(line, parts);
}

function hostsWith(label, value) {
    switch (label) {
        case 'group':
            return addressOf({ group: value });
        case 'network':
            // The beginning of its addresses.
            return addressOf({ text: value.replace('.0/24', '.').replace('::/64', ':') });
        default:
            return addressOf({ label: selectorOf(label, value) });
    }
}
