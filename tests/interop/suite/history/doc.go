// Package history records the calls of clients while a cluster has faults. It then uses porcupine
// to check that they are linearizable, which means that a single order of all calls explains the
// replies.
//
// A [Recorder] has clients at every member, and each makes one call at a time. [Recorder.Check]
// checks each key separately, and the revisions of all keys together. [Agree] then compares the
// members.
//
// A call without a reply may have been executed at any later time, or never. A call whose error
// says that it has no effect (contract/fates.tsv) must never be executed.
package history
