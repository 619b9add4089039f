// What the page cannot show. Pure.
import {names} from './format.js';

/** @typedef {import('./model.js').Cluster} Cluster */
/** @typedef {import('./model.js').Member} Member */

/**
 * What the page cannot show of each member that answers, and why.
 * @param {Cluster} cluster
 * @returns {string[]}
 */
export function gapsOf({up}) {
    /** @type {Map<string, Member[]>} */
    const gaps = new Map();
    for (const member of up) {
        for (const gap of memberGaps(member)) {
            gaps.set(gap, [...gaps.get(gap) ?? [], member]);
        }
    }
    return [...gaps].map(([gap, members]) => `${names(members)}: ${gap}`);
}

/**
 * @param {Member} member
 * @returns {Generator<string>}
 */
function* memberGaps({source, product, metrics}) {
    const top = source?.top.failure;
    if (product === 'etcd') {
        yield 'etcd does not report health, clients, space by prefix or backups.';
    } else if (top?.code === 'PermissionDenied') {
        yield 'clients and space by prefix need a user with the role root.';
    } else if (top ?? source?.usage.failure) {
        yield `no clients or space by prefix (${(top ?? source?.usage.failure)?.text}).`;
    }
    if (metrics && !metrics.times_requests) {
        yield 'this version does not report the latency of requests.';
    }
    if (source?.metrics.failure) {
        yield `no plots or backups without its metrics (${source.metrics.failure.text}).`;
    }
}
