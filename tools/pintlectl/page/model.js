// Joins the command's verdicts with the answers that the page draws. Pure.
import {CURRENT_MS, current} from './state.js';

/** @typedef {import('./state.js').State} State */
/** @typedef {import('./state.js').Source} Source */
/** @typedef {import('./state.js').TopRow} TopRow */

/** @typedef {import('./state.js').JudgedMember & Answers} Member */

/**
 * Whatever is null is not known now.
 * @typedef {object} Answers
 * @property {number} color
 * @property {import('./state.js').Status | null} status
 * @property {import('./state.js').Metrics | null} metrics
 * @property {import('./state.js').Point[]} points
 * @property {Source | undefined} source
 * @property {boolean} reportsFitness
 */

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
 * @property {State} state
 * @property {{answer: import('./state.js').Usage, ageMs: number, member: Member} | null} usage
 * @property {Client[] | null} clients
 * @property {number} nCounting the members whose clients are known
 */

const COLORS = 7;
// The dashboard makes these calls itself, a few times a second at each member.
const POLLING = /^(Maintenance\/Status|Cluster\/MemberList|Insight\/\w+)$/;
const POLLS_PER_MEMBER_MAX = 10;

/**
 * @param {import('./state.js').JudgedMember} judged
 * @param {number} i its place among the members
 * @param {State} state
 * @returns {Member}
 */
function memberOf(judged, i, state) {
    const {id, address, reach} = judged;
    const source = state.sources.find(({target}) => target === address);
    const answer = source?.metrics.answer;
    const isOwn = id === '0' || answer?.gauges[`etcd_server_id{server_id="${id}"}`];
    const last = isOwn ? answer ?? null : null;
    const metrics = judged.has_metrics ? last : null;
    return {
        ...judged, source, metrics,
        color: i % COLORS,
        status: reach === 'up' ? source?.status.answer ?? null : null,
        points: last?.points ?? [],
        reportsFitness: metrics?.gauges['pintle_member_unfit{cause="disk"}'] !== undefined,
    };
}

/** @param {Member} member */
export function termOf(member) {
    return member.status?.reply.raftTerm ?? 0;
}

/**
 * The share of its quota that the member's file takes.
 * @param {Member} member
 */
export function fullnessOf({status, quota_bytes: quota}) {
    return status && quota ? (status.reply.dbSize ?? 0) / quota : 0;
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
        const header = source.status.answer?.reply.header;
        const isOurs = !state.list || header?.cluster_id === state.cluster_id;
        const member = members.find(({id}) => isOurs && id === header?.member_id);
        return answer && member ? [{answer, member, ageMs: now - source.usage.answered_ms}] : [];
    });
    return counts.sort((a, b) => a.ageMs - b.ageMs)[0] ?? null;
}

/**
 * The rows of all members, added up and ordered by the larger of their shares of calls and bytes.
 * A row has no port, so the dashboard's own polling is known only by its method and its rate. It
 * comes last.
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
    const isPolling = ({row, calls}) => POLLING.test(row.method) && calls <= POLLS_PER_MEMBER_MAX * tops.length;
    /** @param {Client} client */
    const weight = client =>
        Math.max(client.calls / total.calls, client.bytes / total.bytes) - Number(isPolling(client));
    return tops.length > 0 ? [...clients.values()].sort((a, b) => weight(b) - weight(a)) : null;
}

/**
 * @param {State} state
 * @param {number} ageMs since the state was asked for
 * @returns {Cluster}
 */
export function clusterOf(state, ageMs) {
    const now = state.now_ms + ageMs;
    const isListed = state.voters !== null;
    const members = state.members.map((judged, i) => memberOf(judged, i, state));
    const up = members.filter(member => member.reach === 'up');
    const tops = up.flatMap(member => current(member.source?.top, now, CURRENT_MS.top) ?? []);
    return {
        now,
        wallS: state.wall_s + ageMs / 1000,
        id: isListed ? state.cluster_id : '',
        isListed,
        members,
        up,
        leader: up.find(member => member.role === 'leader') ?? null,
        fullest: [...up].sort((a, b) => fullnessOf(b) - fullnessOf(a))[0] ?? null,
        state,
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
 * Whether the cluster has a fault of one of these kinds.
 * @param {Cluster} cluster
 * @param {string[]} kinds
 */
export function hasFault({state}, ...kinds) {
    return state.faults.some(({kind}) => kinds.includes(kind ?? ''));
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
