package partitions

import (
	"math/rand/v2"
	"slices"
)

// cut is a way to disconnect members of a cluster from each other.
type cut struct {
	name string
	// make returns the effects on a cluster whose members are given in a random order, starting
	// with the leader.
	make func(members []int) parts
}

// parts contains the effects of a cut.
type parts struct {
	// dropped contains the links that drop packets.
	dropped []link
	// silent contains the members that must not answer. Of the members in serving, at least one must
	// answer.
	silent, serving []int
	// flaps is true if the links alternately drop and pass packets.
	flaps bool
}

// cuts contains all kinds of cuts.
var cuts = []cut{
	{"leader", func(members []int) parts { return apart(members, minority(members, 0)) }},
	{"follower", func(members []int) parts { return apart(members, minority(members, 1)) }},
	{"mute-leader", func(members []int) parts { return oneWay(members, members[0], true) }},
	{"deaf-leader", func(members []int) parts { return oneWay(members, members[0], false) }},
	{"mute-follower", func(members []int) parts { return oneWay(members, members[1], true) }},
	{"deaf-follower", func(members []int) parts { return oneWay(members, members[1], false) }},
	{"ring", ring},
	{"shattered", shattered},
	{"flapping", func(members []int) parts {
		p := apart(members, minority(members, 0))
		return parts{dropped: p.dropped, flaps: true}
	}},
}

// minority returns as many members as a cluster can lose, starting at a position.
func minority(members []int, from int) []int {
	return members[from : from+(len(members)-1)/2]
}

// apart disconnects some members from the others in both directions.
func apart(members, some []int) parts {
	p := parts{silent: some}
	for _, m := range members {
		if slices.Contains(some, m) {
			continue
		}
		p.serving = append(p.serving, m)
		for _, s := range some {
			p.dropped = append(p.dropped, link{m, s}, link{s, m})
		}
	}
	return p
}

// oneWay drops all packets that a member sends, or all packets that are sent to it.
func oneWay(members []int, one int, sent bool) parts {
	p := parts{silent: []int{one}}
	for _, m := range members {
		switch {
		case m == one:
			continue
		case sent:
			p.dropped = append(p.dropped, link{one, m})
		default:
			p.dropped = append(p.dropped, link{m, one})
		}
		p.serving = append(p.serving, m)
	}
	return p
}

// ring connects each member only to its neighbours. Three members in a ring are all connected, so in
// this case they form a line with the leader at one end. Each member either forms a majority with its
// neighbours, or has a neighbour that does, so at least one member must serve requests.
func ring(members []int) parts {
	p := parts{serving: members}
	size := len(members)
	for i, a := range members {
		for j, b := range members {
			far := (i-j+size)%size != 1 && (j-i+size)%size != 1
			ends := size == 3 && i+j == 2
			if i != j && (far || ends) {
				p.dropped = append(p.dropped, link{a, b})
			}
		}
	}
	return p
}

// shattered disconnects every member from all others.
func shattered(members []int) parts {
	p := parts{silent: members}
	for _, a := range members {
		for _, b := range members {
			if a != b {
				p.dropped = append(p.dropped, link{a, b})
			}
		}
	}
	return p
}

// inOrder returns the members of a cluster in a random order, starting with the leader.
func inOrder(rng *rand.Rand, size, leader int) []int {
	members := rng.Perm(size)
	at := slices.Index(members, leader)
	members[0], members[at] = members[at], members[0]
	return members
}
