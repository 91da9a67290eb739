// The view of a cluster: its monitors, who leads, and what each of them says of the hosts that are not up.

import { addressOf } from './address.js';
import { ask } from './api.js';
import { UNFIT_REASONS } from './banners.js';
import { NOT_UP, stateMark } from './states.js';
import { table } from './table.js';
import { element, hostName, number, showParts } from './text.js';

/** For how many hosts the votes are asked. */
const LISTED = 10;

const page = document.querySelector('#page');

/** Asks for the cluster, and for the votes on the hosts that went down last. */
export async function load() {
    const [cluster, { targets }] = await Promise.all([
        ask('cluster'),
        ask('targets', { state: NOT_UP.join(), order: 'newest', limit: LISTED }),
    ]);
    const votes = targets.map(({ group, target }) => ask('cluster/votes', { group, target }));
    return { cluster, hosts: (await Promise.all(votes)).flat() };
}

/** Shows what was answered. */
export function show({ cluster, hosts }) {
    const { quorum, unheard, leader, members, targets } = cluster;
    showParts(page, [
        [0, () => element('h1', {}, 'Cluster')],
        [[quorum, unheard, leader, targets], () => verdict(cluster)],
        [
            cluster,
            () =>
                table(
                    'Monitors',
                    ['State', 'Monitor', 'Address', 'Role'],
                    members.map((member) => row(member, cluster)),
                ),
        ],
        [hosts, () => votes(hosts, members)],
    ]);
}

function verdict({ monitor, quorum, unheard, leader, targets }) {
    const heard = quorum ? `: ${monitor} hears most monitors` : `: ${monitor} does not hear most monitors, so no host becomes dead`;
    const leads = leader ? `${leader} leads` : 'nobody leads';
    const mark = stateMark(quorum ? 'up' : 'critical', quorum ? 'quorum' : 'no quorum');
    const why = unheard ? ` ${unheard}.` : '';
    return element('p', { className: 'verdict' }, mark, `${heard}, ${leads}.${why} ${monitor} observes ${number(targets)} hosts.`);
}

function row({ name, address, live, heard, indirect, fit, unfit_reasons: reasons }, { monitor, leader }) {
    const why = reasons.map((reason) => UNFIT_REASONS[reason] ?? reason).join(', ');
    const state = !live
        ? stateMark('dead', 'not heard')
        : !heard
          ? stateMark('critical', indirect ? 'only through others' : 'only by UDP')
          : fit
            ? stateMark('up', 'fit')
            : stateMark('critical', `not fit: ${why}`);
    const roles = [name === leader && 'leads', name === monitor && 'shows this page'];
    return [state, name, address, roles.filter(Boolean).join(', ')];
}

function votes(hosts, members) {
    const rows = hosts.map(({ group, target, ambiguous, state, votes }) => {
        const vote = ({ name }) => votes.find(({ monitor }) => monitor === name)?.state;
        const name = element('a', { href: addressOf({ group, target }) }, hostName({ group, target, ambiguous }));
        return [name, stateMark(state), ...members.map((member) => (vote(member) ? stateMark(vote(member)) : 'cannot tell'))];
    });
    return table('What each monitor says of hosts that are not up', ['Host', 'Verdict', ...members.map(({ name }) => name)], rows);
}
