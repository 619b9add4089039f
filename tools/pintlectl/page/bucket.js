// What the members' reports about the bucket say together. Pure.
// A member that cannot list the bucket misses what the others upload, and one without a leader
// misses writes. So a fault of the bucket counts only if all of the best informed members have it.

/** @typedef {import('./model.js').Cluster} Cluster */
/** @typedef {import('./model.js').Member} Member */

/**
 * What can be restored. Without a span, the revisions are 0.
 * @typedef {object} Coverage
 * @property {string} history
 * @property {string} encryption
 * @property {{timeS: number, revision: number}} from
 * @property {{timeS: number, revision: number}} to
 * @property {number} newestS the time of the newest snapshot
 * @property {number} oldestS
 * @property {number} nEarlier snapshots before the span
 * @property {number} nHoles
 */

/**
 * @typedef {object} Report
 * @property {Member} member
 * @property {boolean} isLegacy release 0.4 reports only its lag
 * @property {boolean} lists
 * @property {number} rank higher for a member that is better informed
 * @property {number} lagS
 * @property {string[]} faults
 * @property {Coverage | null} coverage
 */

const PREFIX = 'pintle_backup_offsite_';
const LEGACY_LAG_MAX_S = 60;
// Only a member's first fault is shown, because the later ones mostly follow from it.
const MEMBER_FAULTS = ['list', 'no-recipients', 'full', 'upload', 'remove'];

/** @typedef {import('./state.js').Metrics['gauges']} Gauges */

/**
 * The label's value in each series of that name that is not 0.
 * @param {Gauges} gauges
 * @param {string} name
 * @param {string} label
 */
function labelsOf(gauges, name, label) {
    return Object.keys(gauges)
        .filter(series => series.startsWith(`${PREFIX}${name}{`) && gauges[series])
        .flatMap(series => new RegExp(`[{,]${label}="([^"]*)"`).exec(series)?.[1] ?? []);
}

/**
 * @param {Gauges} gauges
 * @returns {Coverage}
 */
function coverageOf(gauges) {
    /** @param {string} name */
    const gauge = name => gauges[PREFIX + name] ?? 0;
    return {
        history: labelsOf(gauges, 'info', 'history')[0] ?? '',
        encryption: labelsOf(gauges, 'info', 'encryption')[0] ?? '',
        from: {timeS: gauge('span_start_timestamp_seconds'), revision: gauge('span_start_revision')},
        to: {timeS: gauge('span_end_timestamp_seconds'), revision: gauge('span_end_revision')},
        newestS: gauge('newest_snapshot_timestamp_seconds'),
        oldestS: gauge('oldest_snapshot_timestamp_seconds'),
        nEarlier: gauge('earlier_snapshots'),
        nHoles: gauge('holes'),
    };
}

/**
 * Null if the member has no bucket, or its metrics are not known.
 * @param {Member} member
 * @returns {Report | null}
 */
function reportOf(member) {
    const gauges = member.metrics?.gauges ?? {};
    const lagS = gauges[`${PREFIX}lag_seconds`];
    if (lagS === undefined) {
        return null;
    }
    const known = gauges[`${PREFIX}known`];
    const isLegacy = known === undefined;
    const faults = isLegacy && lagS > LEGACY_LAG_MAX_S ? ['lag'] : labelsOf(gauges, 'fault', 'fault');
    const lists = Boolean(known) && !faults.includes('list');
    const hasLeader = (member.status?.leader_id ?? '0') !== '0';
    const rank = (hasLeader ? 3 : 0) + (lists ? 3 : isLegacy ? 2 : 1);
    return {member, isLegacy, lists, rank, lagS, faults, coverage: known ? coverageOf(gauges) : null};
}

/**
 * Null if no member is known to have a bucket. A member's `fault` is one of MEMBER_FAULTS, or "lag"
 * if release 0.4 misses what another member sees.
 * @param {Cluster} cluster
 */
export function bucketOf({members}) {
    const reports = members.flatMap(member => reportOf(member) ?? []);
    if (reports.length === 0) {
        return null;
    }
    const ranked = [...reports].sort((a, b) => b.rank - a.rank ||
        (b.coverage?.to.revision ?? 0) - (a.coverage?.to.revision ?? 0));
    const best = ranked.filter(report => report.rank === ranked[0].rank);
    const coverage = ranked.find(report => report.coverage)?.coverage ?? null;
    const lags = best.every(report => report.faults.includes('lag'));
    return {
        coverage,
        isUnknown: !coverage && !best[0].isLegacy,
        isListed: best[0].lists,
        lags,
        lagS: Math.min(...best.map(report => report.lagS)),
        lacksSnapshot: best.every(report => report.faults.includes('snapshot-overdue')),
        members: reports.map(({member, isLegacy, faults}) => ({
            member,
            fault: isLegacy && !lags ? faults[0] : MEMBER_FAULTS.find(name => faults.includes(name)),
        })),
    };
}
