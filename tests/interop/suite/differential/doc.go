// Package differential sends the same random requests to upstream's server and to the server under
// test, and compares every field of the replies.
//
// The [generator] chooses steps. They depend only on the seed and on the replies of the reference
// server, so a seed always produces the same sequence. Each [step] runs on both [side]s, and
// [compareOutcomes] returns the differences after the normalisation in normalise.go.
//
// Watches are compared differently. Each side has a tap, which is a watch on all keys. The events
// that each watcher must receive are calculated from the tap of the reference (history.go).
//
// Some inputs are excluded because they crash upstream's server: compacting a revision in which a
// key was deleted and put again; a transaction that combines a delete with range_end "\0" and a put
// with ignore_value or ignore_lease; and undefined alarm actions.
package differential
