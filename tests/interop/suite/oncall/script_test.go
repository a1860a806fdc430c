package oncall

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// step is something that happens to a cluster. It does nothing where it cannot happen, so any step can be
// taken out of a script.
type step struct {
	name, cluster string
	// choice selects a member, a command or a variant.
	choice int
}

// script is written as "SHAPE SHAPE; STEP CLUSTER CHOICE; ...", with the shapes of prod and of staging.
type script struct {
	shapes [2]string
	steps  []step
}

var clusterNames = [2]string{"prod", "staging"}

// shape is how a cluster is set up. All have certificates and a backup.
type shape struct {
	size int
	// isLocked enables authentication, and encrypts the backup.
	isLocked bool
	// sharesURL makes all members advertise the client URL of the first.
	sharesURL bool
}

var shapes = map[string]shape{
	"lone":        {size: 1},
	"lone-locked": {size: 1, isLocked: true},
	"three":       {size: 3},
	"production":  {size: 3, isLocked: true},
	"one-url":     {size: 3, sharesURL: true},
}

const stepsDrawn = 10

func draw(seed uint64) script {
	random := rand.New(rand.NewPCG(seed, 0))
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	s := script{shapes: [2]string{pick("three", "production", "one-url"), pick("lone", "lone-locked")}}
	if random.IntN(4) == 0 {
		slices.Reverse(s.shapes[:])
	}
	names := map[string][]string{}
	for at, cluster := range clusterNames {
		for _, kind := range kinds {
			if shapes[s.shapes[at]].size >= kind.members {
				names[cluster] = append(names[cluster], slices.Repeat([]string{kind.name}, kind.weight)...)
			}
		}
	}
	cluster := pick(clusterNames[:]...)
	for range stepsDrawn {
		// Harm needs several steps in one cluster.
		if random.IntN(4) == 0 {
			cluster = pick(clusterNames[:]...)
		}
		s.steps = append(s.steps, step{pick(names[cluster]...), cluster, random.IntN(120)})
		if random.IntN(2) == 0 {
			s.steps = append(s.steps, step{"paste", cluster, random.IntN(120)})
		}
	}
	return s
}

func (s step) String() string { return fmt.Sprint(s.name, " ", s.cluster, " ", s.choice) }

func (s script) String() string {
	parts := []string{s.shapes[0] + " " + s.shapes[1]}
	for _, one := range s.steps {
		parts = append(parts, one.String())
	}
	return strings.Join(parts, "; ")
}

func parse(text string) (s script, err error) {
	parts := strings.Split(text, ";")
	if _, err := fmt.Sscan(parts[0], &s.shapes[0], &s.shapes[1]); err != nil || shapes[s.shapes[0]].size*shapes[s.shapes[1]].size == 0 {
		return s, fmt.Errorf("%q are not two shapes", parts[0])
	}
	for _, part := range parts[1:] {
		var one step
		_, err := fmt.Sscan(part, &one.name, &one.cluster, &one.choice)
		if err != nil || kindOf(one.name) == nil || !slices.Contains(clusterNames[:], one.cluster) || one.choice < 0 {
			return s, fmt.Errorf("%q is not a step", part)
		}
		s.steps = append(s.steps, one)
	}
	return s, nil
}

// shrink takes out steps for as long as the script still fails: first in halves, at last one by one.
func shrink(s script, fails func(script) bool) script {
	for size := (len(s.steps) + 1) / 2; size > 0; size /= 2 {
		for at := 0; at < len(s.steps); {
			shorter := script{s.shapes, slices.Delete(slices.Clone(s.steps), at, min(at+size, len(s.steps)))}
			if fails(shorter) {
				s = shorter
			} else {
				at += size
			}
		}
	}
	return s
}
