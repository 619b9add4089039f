// From the answers of endpoints to what is known about the cluster now. Pure.
// This is the only module that decides whether an answer is current.
import {CURRENT_MS, current} from './state.js';

/** @typedef {import('./state.js').State} State */
/** @typedef {import('./state.js').Source} Source */
/** @typedef {import('./state.js').ListedMember} ListedMember */
/** @typedef {import('./state.js').TopRow} TopRow */

/**
 * `misplaced`: another member answers at its URL. `running`: it gives only its metrics.
 * @typedef {'up' | 'asking' | 'down' | 'silent' | 'running' | 'refuses' | 'misplaced' |
 *     'unstarted'} Reach
 */

/**
 * Whatever is null is not known now.
 * @typedef {object} Member
 * @property {string} id
 * @property {string} name
 * @property {string} address
 * @property {number} color
 * @property {boolean} isLearner
 * @property {Reach} reach
 * @property {string} failure why there is no status
 * @property {number | null} lastSeenMs the age of its last status
 * @property {import('./state.js').Status | null} status
 * @property {import('./state.js').Metrics | null} metrics
 * @property {import('./state.js').Point[]} points
 * @property {Source | undefined} source
 * @property {'Pintle' | 'etcd' | null} product
 * @property {string | null} release Pintle's, from 0.6 on
 * @property {import('./state.js').Cause | null} unfit
 * @property {boolean} reportsFitness
 * @property {number | null} quota in bytes; 0 for none
 */

/** @typedef {{type: string, memberId: string}} Alarm */
/** @typedef {{row: TopRow, calls: number, bytes: number}} Client per second */

/**
 * @typedef {object} Cluster
 * @property {number} now
 * @property {number} wallS
 * @property {string} id
 * @property {boolean} isListed the members come from a member list
 * @property {Member[]} members
 * @property {Member[]} up
 * @property {Member | null} leader
 * @property {Member | null} fullest the member that is nearest to its quota
 * @property {Source[]} strangers given endpoints that belong to another cluster
 * @property {Source[]} unknown given endpoints that are not listed, and have never answered
 * @property {Alarm[]} alarms
 * @property {{answer: import('./state.js').Usage, ageMs: number, member: Member} | null} usage
 * @property {Client[] | null} clients
 * @property {number} nCounting the members whose clients are known
 */

const COLORS = 7;
const STUCK_LEASE = /^an expired lease stays: .* lease ([0-9a-f]{16}) /;
const ALARM = /^(?:memberID:(\d+))?\s*alarm:\s*(\w+)/;
const RELEASE = /^pintle_build_info\{.*\brelease="([^"]+)"/;

/** @param {Source} source */
function headerOf(source) {
    return source.status.answer?.reply.header;
}

/**
 * An advertised URL may be out of reach from here, so any endpoint that answers as the member
 * will do. A given one may be a load balancer, and comes second.
 * @param {ListedMember} listed
 * @param {State} state
 * @param {number} now
 */
function sourceOf(listed, state, now) {
    const own = state.sources.filter(source => listed.clientURLs?.includes(source.advertised));
    const known = [...own, ...state.sources].filter(source => isOf(listed, source, state));
    return known.find(source => current(source.status, now, CURRENT_MS.status)) ??
        known[0] ?? own[0];
}

/**
 * @param {ListedMember} listed
 * @param {Source} source
 * @param {State} state
 */
function isOf(listed, source, state) {
    const header = headerOf(source);
    return header?.member_id === listed.ID &&
        (!state.list || header.cluster_id === state.list.header?.cluster_id);
}

/**
 * @param {Source | undefined} source
 * @param {boolean} isMisplaced
 * @param {number} now
 * @returns {Reach}
 */
function reachOf(source, isMisplaced, now) {
    if (!source) {
        return 'asking';
    }
    const {failure, answered_ms} = source.status;
    if (current(source.status, now, CURRENT_MS.status)) {
        return isMisplaced ? 'misplaced' : 'up';
    }
    if (failure && !['Unavailable', 'DeadlineExceeded'].includes(failure.code)) {
        return 'refuses';
    }
    // The last metrics of a member that has just died are not a sign of life.
    if (current(source.metrics, now, CURRENT_MS.metrics) &&
        source.metrics.answered_ms > answered_ms + CURRENT_MS.status && failure) {
        return 'running';
    }
    if (failure?.code === 'Unavailable') {
        return 'down';
    }
    const isNew = !failure && answered_ms === 0 && now - source.since_ms <= CURRENT_MS.status;
    return isNew ? 'asking' : 'silent';
}

/**
 * @param {Member['status']} status
 * @param {Member['metrics']} metrics
 * @param {State} state
 */
function unfitOf(status, metrics, state) {
    const errors = status?.reply.errors ?? [];
    return state.causes.find(cause => errors.includes(`this member is unfit: ${cause.text}`)) ??
        state.causes.find(cause => metrics?.gauges[`pintle_member_unfit{cause="${cause.name}"}`]) ??
        null;
}

/** @param {import('./state.js').Metrics} metrics */
function releaseOf({gauges}) {
    return Object.keys(gauges).map(series => RELEASE.exec(series)?.[1]).find(Boolean) ?? null;
}

/**
 * @param {ListedMember} listed
 * @param {Source | undefined} source
 * @param {State} state
 * @param {number} now
 * @returns {Member}
 */
function memberOf(listed, source, state, now) {
    const isOwn = source !== undefined && isOf(listed, source, state);
    const isUnstarted = !listed.clientURLs?.length;
    const reach = isUnstarted && !isOwn ? 'unstarted' : reachOf(source, !isOwn, now);
    const status = reach === 'up' ? source?.status.answer ?? null : null;
    const last = source?.metrics.answer;
    const hasMetrics = listed.ID === '' || last?.gauges[`etcd_server_id{server_id="${listed.ID}"}`];
    const metrics = hasMetrics && ['up', 'running', 'refuses'].includes(reach)
        ? current(source?.metrics, now, CURRENT_MS.metrics) : null;
    const isPintle = last?.gauges['etcd_server_go_version{server_go_version="none"}'];
    const quota = status?.reply.dbSizeQuota ?? metrics?.gauges['etcd_server_quota_backend_bytes'];
    return {
        id: listed.ID,
        name: listed.name || listed.ID,
        address: source?.target ?? listed.clientURLs?.[0] ?? '',
        color: 0,
        isLearner: Boolean(status?.reply.isLearner ?? listed.isLearner),
        reach,
        failure: source?.status.failure?.text ?? '',
        lastSeenMs: source && isOwn ? now - source.status.answered_ms : null,
        status,
        metrics,
        points: hasMetrics && last ? last.points : [],
        source,
        product: hasMetrics && last ? (isPintle ? 'Pintle' : 'etcd') : null,
        release: hasMetrics && last ? releaseOf(last) : null,
        unfit: status && unfitOf(status, metrics, state),
        reportsFitness: metrics?.gauges['pintle_member_unfit{cause="disk"}'] !== undefined,
        quota: quota === undefined ? null : Math.max(quota, 0),
    };
}

/**
 * Without a member list, each given endpoint stands for a member.
 * @param {State} state
 * @param {number} now
 */
function membersOf(state, now) {
    const members = state.list?.members?.map(
        listed => memberOf(listed, sourceOf(listed, state, now), state, now),
    ) ?? state.sources.map(source => memberOf({
        ID: headerOf(source)?.member_id ?? '',
        name: source.target.replace(/^\w+:\/\//, ''),
        clientURLs: [source.target],
    }, source, state, now));
    members.sort((a, b) => a.name.localeCompare(b.name, 'en', {numeric: true}));
    return members.map((member, i) => ({...member, color: i % COLORS}));
}

/** @param {Member} member */
export function termOf(member) {
    return member.status?.reply.raftTerm ?? 0;
}

/**
 * A leader that is cut off still claims the role for a while, in an older term.
 * @param {Member[]} up
 */
function leaderOf(up) {
    const newest = Math.max(...up.filter(member => member.status?.leader_id !== '0').map(termOf));
    return up.find(m => m.status?.leader_id === m.id && termOf(m) === newest) ?? null;
}

/**
 * Entries that the leader had committed, and the member had not applied, at the same moment.
 * @param {Member} member
 * @param {Cluster} cluster
 * @returns {number | null}
 */
export function lagOf({status}, {leader}) {
    const commit = status && leader?.status?.commits.find(([round]) => round <= status.round);
    return commit ? Math.max(commit[1] - (status.reply.raftAppliedIndex ?? 0), 0) : null;
}

/**
 * The share of its quota that the member's file takes.
 * @param {Member} member
 */
export function fullnessOf({status, quota}) {
    return status && quota ? (status.reply.dbSize ?? 0) / quota : 0;
}

/**
 * What a member reports beside alarms, fitness, leases and the lack of a leader: its repairs.
 * @param {Member} member
 */
export function repairsOf({status}) {
    return (status?.reply.errors ?? []).filter(text => !ALARM.test(text) &&
        !STUCK_LEASE.test(text) && text !== 'etcdserver: no leader' &&
        !text.startsWith('this member is unfit'));
}

/**
 * The id of an expired lease that the member has no room to revoke.
 * @param {Member} member
 */
export function stuckLeaseOf({status}) {
    return (status?.reply.errors ?? []).map(text => STUCK_LEASE.exec(text)?.[1]).find(Boolean);
}

/**
 * A member that is behind may still list an alarm that has ended, so the leader's word counts.
 * @param {Member[]} witnesses
 * @returns {Alarm[]}
 */
function alarmsOf(witnesses) {
    const alarms = witnesses.flatMap(member => member.status?.reply.errors ?? []).flatMap(text => {
        const match = ALARM.exec(text);
        return match ? [{type: match[2], memberId: BigInt(match[1] ?? 0).toString(16)}] : [];
    });
    return [...new Map(alarms.map(alarm => [alarm.type + alarm.memberId, alarm])).values()];
}

/**
 * The members take turns, and any of a member's endpoints may have had the last one.
 * @param {State} state
 * @param {Member[]} members
 * @param {number} now
 * @returns {Cluster['usage']}
 */
function usageOf(state, members, now) {
    const counts = state.sources.flatMap(source => {
        const answer = current(source.usage, now, CURRENT_MS.usage);
        const member = members.find(({id}) => isOf({ID: id}, source, state));
        return answer && member ? [{answer, member, ageMs: now - source.usage.answered_ms}] : [];
    });
    return counts.sort((a, b) => a.ageMs - b.ageMs)[0] ?? null;
}

/**
 * The rows of all members, added up and ordered by the larger of their shares of calls and bytes.
 * @param {import('./state.js').Top[]} tops
 * @returns {Client[] | null}
 */
function clientsOf(tops) {
    /** @type {Map<string, Client>} */
    const clients = new Map();
    const total = {calls: 1e-9, bytes: 1e-9};
    for (const {rows, duration_ms} of tops) {
        for (const row of rows) {
            const key = JSON.stringify([row.user, row.address, row.method, row.prefix,
                row.other_clients, row.other_prefixes]);
            const client = clients.get(key) ?? {row, calls: 0, bytes: 0};
            for (const sum of [client, total]) {
                sum.calls += row.calls * 1000 / duration_ms;
                sum.bytes += (row.received_bytes + row.sent_bytes) * 1000 / duration_ms;
            }
            clients.set(key, client);
        }
    }
    /** @param {Client} client */
    const weight = client => Math.max(client.calls / total.calls, client.bytes / total.bytes);
    return tops.length > 0 ? [...clients.values()].sort((a, b) => weight(b) - weight(a)) : null;
}

/**
 * @param {State} state
 * @param {number} ageMs since the state was asked for
 * @returns {Cluster}
 */
export function clusterOf(state, ageMs) {
    const now = state.now_ms + ageMs;
    const id = state.list?.header?.cluster_id ?? '';
    const members = membersOf(state, now);
    const up = members.filter(member => member.reach === 'up');
    const leader = leaderOf(up);
    const tops = up.flatMap(member => current(member.source?.top, now, CURRENT_MS.top) ?? []);
    return {
        now,
        wallS: state.wall_s + ageMs / 1000,
        id,
        isListed: state.list !== null,
        members,
        up,
        leader,
        fullest: [...up].sort((a, b) => fullnessOf(b) - fullnessOf(a))[0] ?? null,
        strangers: state.sources.filter(source => source.is_given && id !== '' &&
            current(source.status, now, CURRENT_MS.status) && headerOf(source)?.cluster_id !== id),
        unknown: state.sources.filter(source => state.list && !source.advertised &&
            source.status.failure && !source.status.answer),
        alarms: alarmsOf(leader ? [leader] : up),
        usage: up.length > 0 ? usageOf(state, members, now) : null,
        clients: clientsOf(tops),
        nCounting: tops.length,
    };
}

/**
 * The newest point's value, if the member's metrics are current.
 * @param {Member} member
 * @param {1 | 2 | 3} column
 * @param {number} now
 */
export function latest({metrics}, column, now) {
    const point = metrics?.points[metrics.points.length - 1];
    return point && now - point[0] <= CURRENT_MS.metrics ? point[column] : null;
}

/**
 * Null if the member has no schedule, or its metrics are not known.
 * @param {Member} member
 * @param {Cluster} cluster
 */
export function backupOf({metrics}, {wallS}) {
    const time = metrics?.gauges['pintle_backup_last_success_timestamp_seconds'];
    if (!metrics || time === undefined) {
        return null;
    }
    return {
        ageS: time > 0 ? Math.max(wallS - time, 0) : null,
        fails: metrics.backup_fails,
        failures: metrics.gauges['pintle_backup_failures_total'] ?? 0,
    };
}
