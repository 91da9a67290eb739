// How many hosts or services are in which state.

import { addressOf } from './address.js';
import { WORST_FIRST, stateName } from './states.js';
import { element, number, update } from './text.js';

/**
 * Shows in `parent` how many are in each state, which `total` tells, and how many others are in maintenance. Each number leads to them,
 * and again back to all.
 */
export function showCounts(parent, total, view, inMaintenance = 0, knownDead = 0) {
    const shown = WORST_FIRST.filter((state) => total(state) > 0 || view.state === state);
    const counts = shown.map((state) => ({ name: stateName(state), count: total(state), chosen: { state, maintenance: '' } }));
    if (inMaintenance > 0 || view.maintenance) {
        const some = knownDead > 0 ? `in maintenance, ${number(knownDead)} of them known dead` : 'in maintenance';
        const name = knownDead > 0 && knownDead === inMaintenance ? 'known dead' : some;
        counts.push({ name, count: inMaintenance, chosen: { state: '', maintenance: 'true' } });
    }
    const link = ({ name, count, chosen }) => {
        const isChosen = Object.entries(chosen).every(([key, value]) => (view[key] ?? '') === value);
        const address = addressOf({ ...view, ...(isChosen ? { state: '', maintenance: '' } : chosen) });
        const link = element('a', { className: chosen.state, href: address }, element('b', {}, number(count)), ` ${name}`);
        link.ariaCurrent = isChosen;
        return link;
    };
    update(
        parent,
        counts.map((count) => [[count.name, count.count, location].join(), () => link(count)]),
    );
}
