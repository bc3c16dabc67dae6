package cluster

import "cmp"

// DescribeDataDifference returns the message of the node's DataDiffers condition, or "" if no
// difference is known.
func (f Fact) DescribeDataDifference() string {
	for _, c := range f.Conditions {
		if c.Reason == DataDiffers {
			return cmp.Or(c.Detail, string(DataDiffers))
		}
	}
	return ""
}
