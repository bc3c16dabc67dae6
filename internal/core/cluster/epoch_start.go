package cluster

// EpochStart is the wall-clock time (RFC 3339) at which the first cluster record of an epoch was
// written.
type EpochStart struct {
	Epoch Epoch  `json:"epoch"`
	At    string `json:"at"`
}

// EpochSince returns when the record's epoch began. If that is not recorded, it returns the time of
// the record's last change.
func (r Record) EpochSince() string {
	if r.EpochStart.Epoch == r.Epoch && r.EpochStart.At != "" {
		return r.EpochStart.At
	}
	return r.Since
}

// Stamped returns a copy of the record in which the writing node, the wall-clock time of the write
// and the epoch's start time are set. previous is the record that the copy replaces.
func (r Record) Stamped(by NodeName, at string, before Record) Record {
	r.By, r.Since, r.EpochStart = by, at, EpochStart{Epoch: r.Epoch, At: at}
	if r.Epoch == before.Epoch {
		r.EpochStart.At = before.EpochSince()
	}
	return r
}
