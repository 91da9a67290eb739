// Sections of a page that are lists of facts or tables.

import { element } from './text.js';

/** Returns a list of facts, pairs of a name and a value, without those that are not known. */
export function list(facts) {
    const shown = facts.filter(([, value]) => value);
    return element('dl', {}, ...shown.flatMap(([name, value]) => [element('dt', {}, name), element('dd', {}, value)]));
}

/** Returns a table with a title; nothing if it has no rows. */
export function table(title, columns, rows) {
    if (rows.length === 0) {
        return element('section', { hidden: true });
    }
    const head = element('tr', {}, ...columns.map((column) => element('th', { scope: 'col' }, column)));
    const body = rows.map((cells) => element('tr', {}, ...cells.map((cell, at) => entry(cell, columns[at]))));
    const whole = element('table', {}, element('thead', {}, head), element('tbody', {}, ...body));
    return element('section', {}, element('h2', {}, title), whole);
}

/** Returns a cell that knows its column: a phone has no room for the line with their names. */
function entry(content, column) {
    const cell = element('td', {}, content);
    cell.dataset.column = column;
    return cell;
}
