// The line at the top: which monitor this is, its views, and links to other programs.

import { element, update } from './text.js';
import { LOCAL_ZONE } from './time-zone.js';

const [name, links, timing, zone, story] = ['#monitor', '#links', '#timing', '#zone', '#story'].map((selector) => document.querySelector(selector));

/** Marks the link to this view, and shows the links of `--web.external-links` that fit it. */
export function showNavigation(report, view) {
    name.textContent = report.name ?? location.host;
    showLine(timing, report.timing && `Replies are ${report.timing}`);
    showLine(zone, `Times are in ${(view.page === 'report' && view.zone) || LOCAL_ZONE}`);
    showLine(story, report.demo);
    for (const link of document.querySelectorAll('#views a')) {
        const { page } = link.dataset;
        link.hidden = (page === 'cluster' && report.quorum === null) || report[page] === false;
        link.ariaCurrent = page === view.page ? 'page' : null;
    }
    const shown = report.links.map((link) => ({ name: link.name, url: filled(link.url, view) })).filter(({ url }) => url);
    update(
        links,
        shown.map(({ name, url }) => [name + url, () => element('a', { href: url, rel: 'noreferrer' }, name)]),
    );
}

/** Leaves an unchanged line alone, so that its text can be selected and copied. */
function showLine(line, text) {
    if (line.textContent !== (text ?? '')) {
        line.textContent = text ?? '';
    }
}

/** Puts the names of the view into a URL; returns `null` if the view has no such name. */
function filled(url, names) {
    const known = ['group', 'target'].filter((name) => names[name]);
    const whole = known.reduce((part, name) => part.replaceAll(`{${name}}`, encodeURIComponent(names[name])), url);
    return /\{(group|target)\}/.test(whole) ? null : whole;
}
