package auth

// What tests of the limits need to know.
const (
	Fresh       = fresh
	KeptActions = keptActions
	MostTries   = mostTries
	TriesFor    = triesFor
)
