package check

import "slices"

// Usage is the resource usage of an agent after a round.
type Usage struct {
	Node        string `json:"node"`
	PID         int    `json:"pid"`
	Second      int    `json:"second"` // since the start of the run
	ResidentKiB int    `json:"rss_kib"`
	Descriptors int    `json:"descriptors"`
}

const (
	minLifeSeconds      = 30 * 60 // a younger agent still fills its caches and its history
	maxMemoryPercent    = 125
	maxExtraDescriptors = 15 // a primary has more connections than a replica
)

// Resources reports agents whose memory or descriptors grow. It compares the medians of the second
// and the last quarter of each process's samples.
func Resources(samples []Usage) (found []Violation) {
	byProcess := map[Usage][]Usage{}
	for _, s := range samples {
		key := Usage{Node: s.Node, PID: s.PID}
		byProcess[key] = append(byProcess[key], s)
	}
	for agent, all := range byProcess {
		n := len(all)
		if n < 8 || all[n-1].Second-all[0].Second < minLifeSeconds {
			continue
		}
		early, late := median(all[n/4:n/2]), median(all[n*3/4:])
		if late.ResidentKiB*100 > early.ResidentKiB*maxMemoryPercent || late.Descriptors > early.Descriptors+maxExtraDescriptors {
			found = append(found, Violationf(FlatResources, "the agent of %s grew from %d MiB and %d descriptors to %d MiB and %d descriptors",
				agent.Node, early.ResidentKiB>>10, early.Descriptors, late.ResidentKiB>>10, late.Descriptors)...)
		}
	}
	return found
}

func median(samples []Usage) Usage {
	var memory, descriptors []int
	for _, s := range samples {
		memory, descriptors = append(memory, s.ResidentKiB), append(descriptors, s.Descriptors)
	}
	slices.Sort(memory)
	slices.Sort(descriptors)
	return Usage{ResidentKiB: memory[len(samples)/2], Descriptors: descriptors[len(samples)/2]}
}

// minFreeMiB is half of the space that Baton leaves free when it copies binary logs.
const minFreeMiB = 32

// FreeSpace reports an agent's data_dir whose file system is nearly full.
func FreeSpace(node string, freeMiB int) []Violation {
	if freeMiB >= minFreeMiB {
		return nil
	}
	return Violationf(FlatResources, "the data_dir of %s has only %d MiB of free space", node, freeMiB)
}
