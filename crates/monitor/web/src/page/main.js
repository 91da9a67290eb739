// Shows the view that the address bar asks for, and keeps it up to date.

import { addressOf, currentView, followAddress, go } from './address.js';
import { Problem, abandon, ask, askIfChanged } from './api.js';
import { showBanners, showSilence } from './banners.js';
import * as cluster from './cluster.js';
import * as events from './event-list.js';
import { clearFailures, drawPart } from './failures.js';
import * as features from './features.js';
import { Group } from './fleet.js';
import { findHost } from './hosts.js';
import * as incident from './incident.js';
import * as incidents from './incidents.js';
import * as maintenance from './maintenance.js';
import * as monitor from './monitor.js';
import { showNavigation } from './navigation.js';
import * as overview from './overview.js';
import { refresh } from './refresh.js';
import { searchedSelector } from './search.js';
import * as services from './services.js';
import * as target from './target.js';
import { updateAges } from './text.js';
import { setDemo } from './time-range.js';
import { setRights } from './window-form.js';
import { setTopology } from './zones.js';

/** Each has a function `load`, which asks for what a view needs, and `show`, which shows it. */
const PAGES = { fleet: overview, targets: target, incident, incidents, events, services, maintenance, monitor, cluster, ...features };

/** Those that list a part of the fleet, such as a group. */
const LISTS = ['fleet', 'services'];

const search = document.querySelector('#search');
const [problem, fleet, page] = ['#problem', '#fleet', '#page'].map((selector) => document.querySelector(selector));

let view = currentView();
let groups = [];
let fleetVersion = null;
let tag = null;
let report = null;
let answered = null;
let refused = null;

const look = refresh(load, show, () => LISTS.includes(view.page) && !isUnsettled());

/** An incident opens a few seconds after the last change of a verdict, and without an event. */
function isUnsettled() {
    return groups.some((group) => group.notUp > 0);
}

async function load() {
    const monitor = loadReport();
    const states = loadStates(monitor);
    return Promise.all([monitor, loadContent(view, states, monitor), states]);
}

/** Returns what a view shows, or the problem with it. What the monitor would refuse each time is not asked again. */
async function loadContent(view, states, monitor) {
    if (refused?.view === view) {
        return refused.problem;
    }
    if (view.group && LISTS.includes(view.page)) {
        await states;
        if (!groups.some(({ name }) => name === view.group)) {
            return new Problem(`There is no group “${view.group}”.`);
        }
    }
    return PAGES[view.page].load(view, fleetVersion, monitor).catch((problem) => {
        if (!(problem instanceof Problem)) {
            throw problem;
        }
        if (problem.cause === 400) {
            refused = { view, problem };
        }
        return problem;
    });
}

async function loadReport() {
    const answer = await ask('monitor');
    if (report && report.version !== answer.version) {
        // The files of another version may not understand its answers.
        location.reload();
    }
    setTopology(answer.topology);
    setRights(answer);
    setDemo(Boolean(answer.demo));
    return answer;
}

/** Shows the states of all hosts as soon as they are there: the lists of a large fleet take longer. */
async function loadStates(monitor) {
    const heat = ['rtt', 'loss'].includes(view.heat) ? `&heat=${view.heat}` : '';
    // The monitor's topology decides which map is drawn.
    const [states] = await Promise.all([askIfChanged(`states?behind=true&paging=true${heat}`, tag), monitor]);
    if (states) {
        tag = states.tag;
        fleetVersion = states.answer.fleet;
        groups = states.answer.groups.map((group) => new Group(group, states.answer.heat_bounds));
        showFleet();
    }
}

function show(answers) {
    if (!Array.isArray(answers)) {
        showSilence(answered, answers);
        return;
    }
    answered = new Date();
    let content;
    [report, content] = answers;
    drawPart('the warnings', () => showBanners(report, view.page !== 'incident' || content instanceof Problem));
    drawPart('the header', () => showNavigation(report, view));
    if (content instanceof Problem) {
        problem.textContent = content.message;
    } else {
        if (problem.textContent) {
            problem.textContent = '';
            // Meanwhile the map had no width.
            showFleet();
        }
        drawPart('this view', () => PAGES[view.page].show(content, view, report));
    }
}

function showFleet() {
    if (fleetVersion === null) {
        return;
    }
    const down = groups.reduce((sum, group) => sum + group.down, 0);
    document.title = `${view.target ?? (down > 0 ? `${down} down` : 'heartprobe')} · ${location.host}`;
    if (view.page === 'fleet') {
        drawPart('the states of hosts', () => overview.showGroups(groups, view));
    }
}

function showView() {
    const before = view;
    view = currentView();
    document.body.classList.toggle('wall', view.isWall ?? false);
    document.body.classList.toggle('incident', view.page === 'incident');
    if (search.value.trim() !== (view.text ?? '')) {
        search.value = view.text ?? '';
    }
    fleet.hidden = view.page !== 'fleet';
    fleet.classList.toggle('searched', Boolean(view.text));
    page.hidden = !fleet.hidden;
    if (view.page !== before.page || view.target !== before.target || view.incident !== before.incident) {
        page.replaceChildren();
        // Screen readers begin to read there.
        page.focus();
    }
    problem.textContent = '';
    clearFailures();
    showFleet();
    abandon();
    look();
}

search.addEventListener('input', () => {
    const others = view.page === 'fleet' ? view : {};
    // Back leads to where the search began.
    go(addressOf({ ...others, text: search.value.trim() }), Boolean(view.text));
});
search.addEventListener('keydown', async ({ key, isComposing }) => {
    const searched = view;
    if (key !== 'Enter' || isComposing || view.page !== 'fleet' || !view.text) {
        return;
    }
    // The list makes the same request, and shows its errors.
    const host = await findHost(view).catch(() => null);
    if (view === searched) {
        // This closes a phone's keyboard.
        fleet.focus({ preventScroll: true });
        const label = searchedSelector(view);
        if (host || label) {
            go(addressOf(host ?? { group: view.group, label }));
        }
    }
});
document.querySelector('#skip').addEventListener('click', () => (fleet.hidden ? page : fleet).focus());
document.addEventListener('keydown', (event) => {
    if (event.key === '/' && !event.target.closest?.('input, dialog')) {
        event.preventDefault();
        search.select();
    }
});
addEventListener('maintenancechange', look);
addEventListener('resize', showFleet);
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', showFleet);
setInterval(updateAges, 1_000);
followAddress(showView);
showView();
