// The last events. Those that are known are not asked for again: for a quiet host the monitor would search its whole history each time.

import { ask } from './api.js';

/** New ones are asked for from so long before the last question on, s, so that none is left out. */
const OVERLAP = 10;

/** Returns a function that asks for the last events with these parameters of `events`, newest first, up to `limit`. */
export function lastEvents(limit) {
    let [known, asked, which] = [[], 0, null];
    return async (parameters) => {
        const [now, wanted] = [Date.now(), JSON.stringify(parameters)];
        const [older, since] = wanted === which ? [known, `${Math.ceil((now - asked) / 1000) + OVERLAP}s`] : [[], ''];
        const { events } = await ask('events', { ...parameters, limit, since });
        // A step of an action has no rising id.
        const [last, steps] = [older.find(({ action }) => !action)?.id ?? 0, new Set(older.map(({ action }) => action?.id))];
        const newer = events.filter(({ id, action }) => (action ? !steps.has(action.id) : id > last));
        [known, asked, which] = [[...newer, ...older].slice(0, limit), now, wanted];
        return known;
    };
}
