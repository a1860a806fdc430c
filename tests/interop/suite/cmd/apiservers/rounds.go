package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
)

var rounds = flag.Int("rounds", 0, "measure this often, and print JSON for `cargo xtask bench` instead of a table")

type spread struct {
	Median float64 `json:"median"`
	Min    float64 `json:"min"`
	Max    float64 `json:"max"`
}

// printRounds measures Mainstay and upstream in turn. The output has the form of `bench compare`.
func printRounds(systems []system, rows []row, measure func(system) (figures, error)) error {
	if !systems[len(systems)-1].isReal {
		return fmt.Errorf("-rounds needs kube-apiserver and etcd")
	}
	var all [2][]figures
	for range *rounds {
		for side, system := range systems {
			took, err := measure(system)
			if err != nil {
				return err
			}
			all[side] = append(all[side], took)
		}
	}
	var printed []map[string]any
	for _, row := range rows {
		ours, theirs := spreadOf(all[0], row.name), spreadOf(all[1], row.name)
		printed = append(printed, map[string]any{"work": "apiserver", "figure": row.name, "mainstay": ours, "etcd": theirs, "ratio": ours.Median / theirs.Median})
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]any{"rows": printed})
}

func spreadOf(all []figures, name string) spread {
	var values []float64
	for _, took := range all {
		values = append(values, took[name])
	}
	return spread{median(values), slices.Min(values), slices.Max(values)}
}
