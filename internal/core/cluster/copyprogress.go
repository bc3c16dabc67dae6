package cluster

import "fmt"

// CopyProgress is how much data a reclone has copied from the donor server. It is sent as text in
// Fact.RejoinProgress, in a format that agents of all versions write and display.
type CopyProgress struct {
	Copied, Total int64 // sizes in bytes; Total is an estimate
	Donor         NodeName
}

const copyProgressFormat = "copied %d of about %d MiB from %s"

func (p CopyProgress) String() string {
	return fmt.Sprintf(copyProgressFormat, p.Copied>>20, p.Total>>20, p.Donor)
}

// CopyProgress returns the progress of the node's reclone in whole MiB, or the zero value if the
// node is not copying.
func (f Fact) CopyProgress() CopyProgress {
	var p CopyProgress
	if _, err := fmt.Sscanf(f.RejoinProgress, copyProgressFormat, &p.Copied, &p.Total, &p.Donor); err != nil {
		return CopyProgress{}
	}
	p.Copied, p.Total = p.Copied<<20, p.Total<<20
	return p
}
