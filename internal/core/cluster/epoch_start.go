package cluster

// EpochStart is the wall-clock time (RFC 3339) at which the first cluster record of an epoch was
// written.
type EpochStart struct {
	Epoch Epoch  `json:"epoch"`
	At    string `json:"at"`
}

// EpochStartTime returns when the record's epoch began. If that is not recorded, it returns the
// time of the record's last change.
func (r Record) EpochStartTime() string {
	if r.EpochStart.Epoch == r.Epoch && r.EpochStart.At != "" {
		return r.EpochStart.At
	}
	return r.Since
}

// WithAuthorAndTime returns a copy of the record in which the writing node, the wall-clock time of
// the write and the epoch's start time are set. previous is the record that the copy replaces.
func (r Record) WithAuthorAndTime(author NodeName, wallTime string, previous Record) Record {
	r.By, r.Since, r.EpochStart = author, wallTime, EpochStart{Epoch: r.Epoch, At: wallTime}
	if r.Epoch == previous.Epoch {
		r.EpochStart.At = previous.EpochStartTime()
	}
	return r
}
