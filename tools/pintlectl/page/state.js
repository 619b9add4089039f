// What the command serves at `state`. dashboard_poll.c, dashboard_ask.c and
// recovery/diagnosis/summary.c write it.
// Times in `_ms` are of the command's monotonic clock. Ids are hexadecimal.

/**
 * @typedef {object} State
 * @property {number} now_ms
 * @property {number} wall_s
 * @property {string} command pintlectl with the flags that reach the same endpoints
 * @property {number} port of the flag --port, or 0
 * @property {{name: string, text: string, next_step: string}[]} causes why a member can be unfit
 * @property {{header?: Header, members?: ListedMember[]} | null} list
 * @property {Source[]} sources
 * @property {string} cluster_id "0" without a list
 * @property {JudgedMember[]} members
 * @property {number | null} voters null without a list
 * @property {number | null} answering_voters
 * @property {string} bucket_witness_id
 * @property {number | null} bucket_lag_s null if no member has a bucket
 * @property {Fault[]} faults the worst first
 * @property {Fault[]} unchecked
 * @property {Fault[]} advice
 */

/**
 * What the command makes of the sources. An empty text or a null is unknown, or does not apply.
 * @typedef {object} JudgedMember
 * @property {string} id
 * @property {string} name
 * @property {string} address the target of the source that speaks for it
 * @property {string} role
 * @property {'Pintle' | 'etcd' | ''} product
 * @property {string} release
 * @property {string} health the kind of its worst fault, or else a word such as "serving" or "copying"
 * @property {'up' | 'asking' | 'down' | 'silent' | 'running' | 'refuses' | 'misplaced' | 'foreign' |
 *     'unstarted'} reach see recovery/diagnosis/view.h
 * @property {string} unfit the name of the cause
 * @property {string} bucket_fault
 * @property {boolean} has_metrics those of its source are current, and its own
 * @property {number | null} lag
 * @property {number | null} quota_bytes
 * @property {number | null} copy_sent_bytes of the store that the leader sends it
 * @property {number | null} copy_size_bytes
 * @property {LocalBackups | null} backups null if the member does not report on any
 */

/**
 * What a member's backup directory can restore now.
 * @typedef {object} LocalBackups
 * @property {boolean} known
 * @property {string} directory
 * @property {number} snapshots
 * @property {number | null} oldest_snapshot_s
 * @property {number | null} first_revision null without an archived log
 * @property {number | null} last_revision
 * @property {number} missing_bytes
 * @property {{from: string, to: string, from_s: number, to_s: number}[]} spans oldest first
 * @property {number} earlier_spans
 */

/**
 * @typedef {object} Fault
 * @property {string} [kind]
 * @property {string} [member] a name
 * @property {'bad' | 'warn' | 'unchecked' | 'advice'} level
 * @property {string} title
 * @property {string} detail
 * @property {string} fix
 * @property {string[]} commands
 */

/** @typedef {{cluster_id: string, member_id: string, revision?: number}} Header */
/** @typedef {{ID: string, name?: string, clientURLs?: string[], isLearner?: boolean}} ListedMember */

/**
 * An endpoint, and its latest answer to each question.
 * @typedef {object} Source
 * @property {string} target
 * @property {string} advertised its URL in the member list, or ""
 * @property {boolean} is_given it is on the command line
 * @property {number} since_ms
 * @property {Probe<Status>} status
 * @property {Probe<null>} members
 * @property {Probe<Metrics>} metrics
 * @property {Probe<Top>} top
 * @property {Probe<Usage>} usage
 */

/**
 * @template T
 * @typedef {object} Probe
 * @property {T | null} answer the last good one, however old
 * @property {number} answered_ms 0 for never
 * @property {Failure} [failure] of the latest attempt
 */

/** @typedef {{code: string, text: string}} Failure */

/**
 * @typedef {object} Status
 * @property {string} leader_id "0" for none
 * @property {number} round members are asked at the same moment in each round
 * @property {[number, number][]} commits recent rounds and their commit indexes, newest first
 * @property {StatusReply} reply
 */

/**
 * etcd's StatusResponse. Fields that are zero are absent.
 * @typedef {object} StatusReply
 * @property {Header} [header]
 * @property {string} [version]
 * @property {number} [dbSize]
 * @property {number} [dbSizeInUse]
 * @property {number} [dbSizeQuota]
 * @property {number} [raftTerm]
 * @property {number} [raftAppliedIndex]
 * @property {boolean} [isLearner]
 * @property {string[]} [errors]
 */

/**
 * @typedef {object} Metrics
 * @property {Record<string, number | undefined>} gauges by series, with its labels
 * @property {boolean} backup_fails a backup has failed, and none has succeeded since
 * @property {boolean} times_requests it has a histogram of request latency
 * @property {Point[]} points oldest first
 */

/**
 * The time, calls per second, and the means of latency and sync time in seconds.
 * @typedef {[number, number | null, number | null, number | null]} Point
 */

/** @typedef {{keys: number, live_bytes: number, history_bytes: number}} Space */
/** @typedef {Space & {prefix: string, is_rest: boolean}} UsageRow */
/** @typedef {{total: Space, rows: UsageRow[]}} Usage */

/**
 * @typedef {object} TopRow
 * @property {string} user
 * @property {string} address
 * @property {string} method
 * @property {string} prefix
 * @property {boolean} other_prefixes
 * @property {boolean} other_clients
 * @property {number} calls
 * @property {number} received_bytes
 * @property {number} sent_bytes
 */

/** @typedef {{duration_ms: number, rows: TopRow[]}} Top */

/** For how long an answer is shown. A count of space is always shown with its age. */
export const CURRENT_MS = {state: 2500, metrics: 3500, top: 6000, usage: 120000};

/**
 * The answer, unless it is too old or the member has failed to answer since.
 * @template T
 * @param {Probe<T> | undefined} probe
 * @param {number} now
 * @param {number} limit
 * @returns {T | null}
 */
export function current(probe, now, limit) {
    return probe && !probe.failure && now - probe.answered_ms <= limit ? probe.answer : null;
}
