package history

import (
	"fmt"
	"time"
)

// Kind is the kind of a call.
type Kind int

// The kinds of calls. Reads are linearizable, because serializable ones guarantee nothing that
// could be checked here.
const (
	Get Kind = iota
	Put
	Delete
	// Swap is a transaction that puts a value if the key has the expected one.
	Swap
)

func (k Kind) String() string { return [...]string{"get", "put", "delete", "swap"}[k] }

// Seen is the content of a key. Mod is zero if the key does not exist.
type Seen struct {
	Value string
	Mod   int64
}

func (s Seen) String() string {
	if s.Mod == 0 {
		return "nothing"
	}
	return fmt.Sprintf("%s@%d", s.Value, s.Mod)
}

// Op is a call with its reply. Values are unique and never empty, so that each one identifies the
// write that created it.
type Op struct {
	// Client and Member are the positions of the client and of the member that it called.
	Client, Member int
	Kind           Kind
	Key            string
	// Value is the value that a put or a swap writes.
	Value string
	// Expect is the value that a swap expects. It is empty if the key must not exist.
	Expect string

	// Call and Return are the times of the request and of the reply.
	Call, Return time.Duration
	// Known is true if there was a reply. The following fields describe that reply.
	Known bool
	// Revision is the revision in the reply's header.
	Revision int64
	// Before is the content that a get read, or that a write replaced. All answered calls report
	// it.
	Before Seen
	// Swapped is true if a swap was successful.
	Swapped bool

	// Err is the reason for a missing reply.
	Err error
}

// Refused reports whether the call has failed with an error which says that it has no effect.
func (o Op) Refused() bool { return hasNoEffect(o.Err) }

// Wrote reports whether an answered call has changed its key.
func (o Op) Wrote() bool {
	switch o.Kind {
	case Put:
		return o.Known
	case Delete:
		return o.Known && o.Before.Mod != 0
	case Swap:
		return o.Known && o.Swapped
	}
	return false
}

func (o Op) String() string {
	asked := fmt.Sprintf("%s %s", o.Kind, o.Key)
	switch o.Kind {
	case Put:
		asked += " " + o.Value
	case Swap:
		asked += fmt.Sprintf(" %q to %s", o.Expect, o.Value)
	}
	head := fmt.Sprintf("%8.3f to %8.3f client %d at member %d: %s", o.Call.Seconds(), o.Return.Seconds(), o.Client, o.Member, asked)
	if o.Refused() {
		return fmt.Sprintf("%s: refused (%v)", head, o.Err)
	}
	if !o.Known {
		return fmt.Sprintf("%s: unknown (%v)", head, o.Err)
	}
	if o.Kind == Swap {
		head += fmt.Sprintf(": swapped %t", o.Swapped)
	}
	return fmt.Sprintf("%s: found %s, revision %d", head, o.Before, o.Revision)
}

// byStart orders calls by the time at which they began.
func byStart(a, b Op) int { return int(a.Call - b.Call) }
