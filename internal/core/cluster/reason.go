package cluster

// Reason identifies why a decision was made or what is wrong. It is passed unchanged from the
// decision to the log, metrics, history and user interface. Package health explains each reason to
// operators.
type Reason string

// Reasons for which a primary is replaced.
const (
	PrimaryResigned     Reason = "primary-resigned"       // its own agent resigned: the server is gone or the host is shutting down
	LeaseExpired        Reason = "lease-expired"          // it did not renew its lease in time
	PrimaryHung         Reason = "primary-hung"           // its agent and a majority report that the server does not respond
	PrimaryCannotWrite  Reason = "primary-cannot-write"   // its agent reports that writes do not complete
	PrimaryDiskFull     Reason = "primary-disk-full"      // writes do not complete, and the disk is full
	PrimaryDiskReadOnly Reason = "primary-disk-read-only" // writes do not complete, and the disk is read-only
	PrimaryDiskStuck    Reason = "primary-disk-stuck"     // writes do not complete, and the server waits for the disk
	PrimaryUnreachable  Reason = "primary-unreachable"    // a majority cannot reach it, and no replica receives from it
	PrimaryDegraded     Reason = "primary-degraded"       // a resource check that triggers failover exceeded its limit
	NetworkLost         Reason = "clients-network-lost"   // a monitored network interface of the primary is down
	SwitchoverRequested Reason = "switchover-requested"
	FailoverRequested   Reason = "failover-requested"
)

// Reasons for other changes of the record.
const (
	Bootstrapped      Reason = "bootstrapped"        // the first record of a cluster
	PrimaryFenced     Reason = "primary-fenced"      // its agent reports that it is fenced, or it can no longer hold the lease
	ElectionDecided   Reason = "promises-in"         // the election has enough promises and a winner
	DrainedAndApplied Reason = "drained-and-applied" // the candidate has applied the old primary's final position
	HandoffTimedOut   Reason = "handoff-timed-out"   // the switchover timed out and was rolled back
	HandoffAborted    Reason = "handoff-aborted"     // the candidate was lost, and the switchover was rolled back
	CandidateStalled  Reason = "candidate-stalled"   // the promotion made no progress
	CandidateLost     Reason = "candidate-lost"      // the candidate's lease expired or its server died
	EpochBegan        Reason = "reign-began"         // the primary serves, its marker is acknowledged and endpoints are verified
	AckJoined         Reason = "ack-joined"          // a replica joined the ack set
	AckJoining        Reason = "ack-joining"         // a replica starts to join an empty ack set
	AckLeft           Reason = "ack-left"            // a replica that did not acknowledge was removed from the ack set
	LeaseToNodes      Reason = "lease-to-nodes"      // a majority of the nodes keeps the lease from now on
	LeaseToStore      Reason = "lease-to-store"      // the store keeps the lease from now on
	PausedByRequest   Reason = "paused-by-request"   //
	ResumedByRequest  Reason = "resumed-by-request"  //
	MaintenanceBegan  Reason = "maintenance-began"   // the operator put a node in maintenance
	MaintenanceEnded  Reason = "maintenance-ended"   //
	RejoinBegan       Reason = "rejoin-began"        // a node started to rejoin the cluster
	RejoinEnded       Reason = "rejoin-ended"        // the node replicates from the primary again
	RejoinFailed      Reason = "rejoin-failed"       // the node could not rejoin
	RejoinHeld        Reason = "rejoin-held"         // the operator asked to leave the node unchanged
	HistoryRepaired   Reason = "history-repaired"    // a node has the primary's GTID history again
	RequestRefused    Reason = "request-refused"     //
)

// Reasons why Baton takes no action although there is a problem.
const (
	NoReason            Reason = ""                   // there is no problem
	ClusterPaused       Reason = "paused"             // the operator paused the cluster
	ObserveOnly         Reason = "observe-only"       // the node runs in observe mode
	StoreUnavailable    Reason = "store-silent"       // no quorum of the store responds
	ObserversCutOff     Reason = "observers-cut-off"  // nodes cannot reach the primary, but its replicas still receive from it
	NoMajority          Reason = "no-majority"        // too few nodes confirm the failure
	CoolingDown         Reason = "cooling-down"       // the last failover was too recent
	TooManyFailovers    Reason = "too-many-failovers" // the hourly failover limit is reached
	NoEligibleCandidate Reason = "nobody-to-promote"  // no node can take over
	AwaitingFence       Reason = "awaiting-fence"     // the old primary may still hold its lease
	AwaitingPromises    Reason = "awaiting-promises"  // an election lacks promises
	AwaitingCatchUp     Reason = "awaiting-catch-up"  // the candidate is applying its backlog
	AwaitingDrain       Reason = "awaiting-drain"     // transactions are open on the primary
	AwaitingMarker      Reason = "awaiting-marker"    // no replica has acknowledged the new epoch's marker yet
	AwaitingEndpoints   Reason = "awaiting-endpoints" // the endpoints do not point to the new primary yet
	AwaitingDetach      Reason = "awaiting-detach"    // the new primary is still configured as a replica
	AwaitingNodes       Reason = "awaiting-nodes"     // bootstrap: not all nodes have reported
	ConfigDiffers       Reason = "config-differs"     // nodes run with different settings
	SettingsOutdated    Reason = "settings-behind"    // this node does not use the newest cluster settings
	NewerSchema         Reason = "newer-schema"       // a newer version of Baton wrote the stored value
	StoreRolledBack     Reason = "store-went-back"    // the record is older than one that this node has seen
	MultipleWritable    Reason = "two-writable"       // bootstrap: more than one server is writable
	NoCompleteReplica   Reason = "no-one-holds-all"   // bootstrap or election: positions diverge
)

// Reasons why a node is rejected as a candidate.
const (
	RejectedNeverPromote      Reason = "never"          // it is configured never to be promoted
	RejectedObserveOnly       Reason = "only-observes"  // its agent runs in observe mode
	RejectedMaintenance       Reason = "in-maintenance" // it is in maintenance
	RejectedNoPromise         Reason = "no-promise"     // it has not promised
	RejectedDiverged          Reason = "diverged"       // it has errant transactions
	RejectedNoBinLog          Reason = "no-binary-log"  // no replica could replicate from it
	RejectedOldEpoch          Reason = "older-epoch"    // its data is from an earlier epoch
	RejectedNewerServer       Reason = "newer-server"   // other nodes could not replicate from its version
	RejectedNetworkLost       Reason = "network-lost"   // its client network is down
	RejectedDegraded          Reason = "strained"       // it fails a resource check that triggers failover
	RejectedFailedBefore      Reason = "failed-before"  // it already failed in this failover
	RejectedServerDown        Reason = "server-down"    // its server does not respond
	RejectedIncomplete        Reason = "lacks-transactions"
	RejectedOldPrimaryHealthy Reason = "no-need-to-move" // the old primary is healthy and was not at fault
	RejectedFartherSite       Reason = "farther-site"
	RejectedLessPreferred     Reason = "less-preferred"
	RejectedLargerBacklog     Reason = "more-to-apply"
	RejectedByNameOrder       Reason = "name"            // the candidates are equal, so the name decides
	RejectedRestarted         Reason = "restarted-since" // the server restarted after the promise
	RejectedHeld              Reason = "held"            // it is held until the operator acts
	RejectedNotRequested      Reason = "other-asked-for" // the operator requested another node
)

// Reasons why a candidate was chosen without a comparison.
const (
	OnlyCandidate       Reason = "only-candidate" // no other node was eligible
	RequestedByOperator Reason = "asked-for"      // the operator named it
)

// Results of a backfill from the binary log of a failed primary.
const (
	BackFilled         Reason = "back-filled"          // the new primary has all transactions of the old one
	BackFillIncomplete Reason = "back-fill-incomplete" // some transactions may be lost
	BackFillDiverged   Reason = "back-fill-diverged"   // the binary log does not continue the new primary's history
)

// Conditions, which are problems that the operator should know about.
const (
	ServerDown             Reason = "server-down"           //
	ReplicaBroken          Reason = "replication-broken"    //
	Diverged               Reason = "errant-transactions"   //
	HistoryChanged         Reason = "history-changed"       // a GTID history was changed outside replication
	LogsPurged             Reason = "logs-purged"           // the primary has purged binary logs that a replica needs
	ClonedServer           Reason = "cloned-server"         // two nodes have the same server_id or server_uuid
	RecoveryDropped        Reason = "recovery-dropped"      // crash recovery removed transactions from a failed primary's binary log
	SemiSyncOff            Reason = "semi-sync-off"         // lossless mode is configured, but commits do not wait
	SemiSyncForeignReplica Reason = "semi-sync-stranger"    // a replica outside the ack set acknowledges commits
	SemiSyncCompensated    Reason = "semi-sync-compensated" // commits wait for more acknowledgements because of a foreign replica
	ChannelLeftBehind      Reason = "channel-left-behind"   // an external channel is on another node and not on the primary
	ChannelOnReplica       Reason = "channel-on-replica"    // an external channel writes on a replica, or occupies its default channel
	AckSetEmpty            Reason = "ack-set-empty"         // no replica is left to acknowledge commits
	AcksFromOneSite        Reason = "acks-of-one-site"      // commits may exist only at the primary's site
	AddressDuplicate       Reason = "address-duplicate"     // another host responds for the VIP
	AddressForeign         Reason = "address-foreign"       // a host outside the cluster has the VIP
	AddressUnverified      Reason = "address-unseen"        // another node does not find the VIP on the primary
	AddressOnWrongHost     Reason = "address-stray"         // this host had the VIP although another node is primary
	AddressLost            Reason = "address-lost"          // the VIP was removed from the primary
	ReaderAddressUnbound   Reason = "readers-nowhere"       // a reader VIP is not bound on any host
	GateFlushed            Reason = "gate-flushed"          // another program removed Baton's firewall table
	GateMissing            Reason = "gate-unavailable"      // nftables is unavailable, so fencing is weaker
	RenewalLate            Reason = "renewal-late"          //
	NotRealtime            Reason = "not-realtime"          //
	UnfitAsPrimary         Reason = "unfit-as-primary"      // its settings would cost clients data or access; also a rejection reason
	PrimaryMarkedNever     Reason = "primary-marked-never"  // it was already primary when it was marked never, or was adopted
	OlderServer            Reason = "older-server"          // its primary runs a newer release series; also a rejection reason
	MisconfiguredNode      Reason = "server-misconfigured"  // for example, it could start writable or has no binary log
	AccountRefused         Reason = "baton-refused"         // a server refuses one of Baton's accounts, or Baton's schema is missing
	HostBlocked            Reason = "host-blocked"          // a server refuses this node's host with error 1129
	ReplicationTLS         Reason = "replication-tls"       // replication is not encrypted as it should be, or TLS fails
	CertificateExpiring    Reason = "certificate-expires"   // a certificate for connections between nodes expires soon
	BusinessWriteFailing   Reason = "business-write-wrong"  // the user-defined write check has never succeeded in this epoch
	BusinessReadFailing    Reason = "business-read-wrong"   // the user-defined read check returns no rows
	EndpointWrong          Reason = "endpoint-wrong"        //
	EndpointUnobservable   Reason = "endpoint-unseen"       // an endpoint's target could not be observed for minutes
	HTTPNotListening       Reason = "http-not-listening"    // an address of http.listen cannot be used
	DNSNotListening        Reason = "dns-not-listening"     // an address of dns.listen cannot be used
	StoreDegraded          Reason = "store-degraded"        // a member of the store is missing
	StoreInconsistent      Reason = "store-differs"         // a member of the store has different data than the others
	StoreNearlyFull        Reason = "store-filling"         // an external etcd refuses writes, or will soon
	StoreSlow              Reason = "store-disk-slow"       // the disk of this node's store member is too slow
	DiskUnfit              Reason = "disk-unfit"            // the disk with the server's data is full or read-only
	Degraded               Reason = "degraded"              // a resource check exceeded its limit
	CheckUnknown           Reason = "check-unknown"         // a resource check cannot be measured
	WritesLocked           Reason = "writes-locked"         // a session holds a lock that blocks all writes
	ServingWithoutStore    Reason = "serving-on-promises"   // the store is unavailable; a majority of the nodes keeps the lease
	NodesNotLinked         Reason = "nodes-apart"           // agents cannot reach each other directly, so the store keeps the lease
	LedgerStale            Reason = "ledger-stale"          // this node does not receive the primary's list of client connections
	LedgerFull             Reason = "ledger-full"           // there are more client connections than the ledger can track
	HookFailed             Reason = "hook-failed"           // the last run of a hook on this node failed or was killed
	EventsUnknown          Reason = "events-unknown"        // it is unknown whether some scheduled events ran
)
