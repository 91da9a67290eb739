// Charts as SVG. Their colours are in the style sheet.

import { element } from './text.js';

/** Creates an element of SVG with these attributes and children. */
export function svg(name, attributes = {}, ...children) {
    const created = document.createElementNS('http://www.w3.org/2000/svg', name);
    for (const [attribute, value] of Object.entries(attributes)) {
        created.setAttribute(attribute, value);
    }
    created.append(...children);
    return created;
}

/** Returns a chart that counts so many units across and down; `text` says the same to those who cannot see it. */
export function chart(className, width, height, text, ...children) {
    const shape = { class: className, viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': text };
    return svg('svg', shape, ...children);
}

/** Returns a chart that ends now, and its axis. The axis shows the text of a tapped bar, because a phone has no tooltips. */
export function withAxis(drawn, begin) {
    const tapped = element('span');
    drawn.addEventListener('click', ({ target }) => (tapped.textContent = target === drawn ? '' : target.textContent));
    return [drawn, element('p', { className: 'axis' }, element('span', {}, begin), tapped, element('span', {}, 'now'))];
}

/** Returns a bar with these classes, and a text that appears below the pointer. */
export function bar(className, [x, y, width, height], text) {
    const shape = svg('rect', { class: className, x, y, width: Math.max(0, width), height: Math.max(0, height) });
    if (text) {
        shape.append(svg('title', {}, text));
    }
    return shape;
}
