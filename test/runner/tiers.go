package main

import "github.com/baton-db/baton/test/lab/released"

// This file declares when each test of the pool runs, and how much of the machine it gets. There are
// two tiers: each commit runs commitTests, and the full suite runs all parts.

// commitTests has one real test for each invariant and destructive action, an installation, and the
// upgrade from the newest release. It contains exact names. The list has a time budget
// (TestCommitTests_FitTheBudget), so a new entry usually replaces another one.
var commitTests = []string{
	upgradeFromNewestRelease,
	"TestAgentCrash_DuringPrimaryChangeLosesNoWrites",
	"TestAgentRestart_WithShortLeaseCausesNoFailover",
	"TestAgentStop_OnPrimaryTriggersSwitchover",
	"TestBackfill_RecoversUnreplicatedWrites",
	"TestBackupLock_IsReportedWithoutFailover",
	"TestChangedAgentPassword_CausesNoFailover",
	"TestChaos_FixedSeedHasNoViolationOnMySQL",
	"TestConfigFile_RestoredFileRevertsNothing",
	"TestConfigReload_ChangesPreferredCandidate",
	"TestConfigSet_AppliesToAllNodes",
	"TestConnector_SwitchoversCauseNoDuplicateWrites",
	"TestDoctor_InspectsEveryHost",
	"TestDroppedBatonSchema_IsRecreated",
	"TestDurabilityAndRecovery_MeetDocumentedGuarantees",
	"TestElectionAndFencing_MeetDocumentedGuarantees",
	"TestErrantTransactions_CostNoReplicaOnMySQL",
	"TestErrantTransactions_OnReplicasAreResolved",
	"TestEverydayCommands_WorkOnMySQL",
	"TestExpiredProbePassword_CausesNoFailover",
	"TestFailoverReport_ShowsReasonOutageAndDataLoss",
	"TestFailover_LosesNoWritesForAnyPrimaryFault",
	"TestFailover_SkipsDelayedReplica",
	"TestFailover_SkipsNodeInMaintenance",
	"TestFailover_SkipsReplicaWithBrokenApplier",
	"TestHostEvents_LoseNoAcknowledgedWrites",
	"TestInstallGuide_CreatesWorkingCluster",
	"TestLoad_LaggingReplicaStillAcknowledgesCommits",
	"TestLoad_SwitchoverBlocksClientsOnlyAfterCatchUp",
	"TestMainScenarios_PassOnMySQL",
	"TestManualGTIDAndServerIDChanges_AreHandled",
	"TestManualServerChanges_CauseNoFailover",
	"TestManualServerChanges_FailedStatusQueryDoesNotHidePromotion",
	"TestMultiSite_SurvivesSiteLoss",
	"TestObserveMode_ChangesNothing",
	"TestOldKernel_AdoptedClusterStaysWritable",
	"TestReadiness_FailoverStaysPossibleWithoutWitnessIfStoreIsExternal",
	"TestReclone_DonorCrashKeepsOldData",
	"TestReclone_ReplicaGetsCopyAndReplicatesAgain",
	"TestRecover_OldPrimaryFencesItselfAfterSeeingRecoveryInSharedEndpoint",
	"TestRejoin_ReclonesWhenBinlogsArePurged",
	"TestReplicaFaults_CauseNoFailover",
	"TestReplicaLoss_KeepsPrimaryWithThreadPool",
	"TestRewind_RejectedAfterCascadingDelete",
	"TestSemiSync_WeakenedSettingsAreRestored",
	"TestSemiSync_WritesContinueWithoutSemiSyncReplicas",
	"TestServerShutdown_TriggersImmediateFailover",
	"TestService_FailsOverWithoutSplitBrainForEveryFault",
	"TestService_VIPLeavesNodeBehindHostFirewall",
	"TestSimulator_DetectsEveryMutant",
	"TestStatus_IsTrueAndItsCommandsRepairOnMySQL",
	"TestStoreFaults_CauseNoFailover",
	"TestStoreLeader_MovesOffPrimaryHost",
	"TestStrictAcrossSites_CommitsWaitUntilOperatorLeavesStrictMode",
	"TestSwitchoverUnderLoad_InterruptsNoConnectOrLoginOnMySQL",
	"TestSwitchover_DoesNotHangWhenNoReplicaAcknowledges",
	"TestSwitchover_DoesNotWaitForLoopingStoredProgram",
	"TestSwitchover_LockedCandidateDoesNotBlockWrites",
	"TestSwitchover_LongStatementDoesNotBlockWrites",
	"TestSwitchover_PrivilegedAccountLosesNoWrites",
	"TestSwitchover_SurvivesStoppedReceiver",
	"TestSystemdDropIn_IgnoresUnitsOfOtherServers",
	"TestTLS_AdoptedChannelsKeepTheirOptions",
	"TestTLS_MissingServerCertificatesAreReported",
	"TestUnmanagedSemiSyncReplica_IsReportedOnMariaDB",
	"TestUnmanagedSemiSyncReplica_RaisesAckCountOnMySQL",
	"TestVIP_DuplicateOnReplicaIsRemoved",
	"internal/agent/errant@mysql-8.4",
	"internal/db/mysql@mysql-8.4",
}

var upgradeFromNewestRelease = "TestRollingUpgradeAndDowngrade_KeepPrimary/" + released.Newest()

// A part is a named section of the full suite.
type part struct {
	name     string
	patterns []string // regular expressions or packages
}

const commitPart = "commit"

// parts divides the full suite. A test belongs to the first part that matches it, so the last part
// gets new tests. Only one systemd test fits on two cores, so several parts have some of them.
var parts = []part{
	{commitPart, commitTests},
	{"operations", []string{"Test(ConfigFile|Release|ReplaceNode|Reclone|Rewind|StoppedBinlog)_.*", "TestGuides_.*SurvivesSlips"}},
	{"install", []string{"Test(Administration|Guides|Layouts|Firewalls|Package.*|Systemd.*|Setup|Agent|FailedStart|UnixGroupBaton|RecoveryGuide|Demo|Witness|TLS|Certificate.*|OldKernel|Startup)_.*"}},
	{"migration", []string{"Test(Migration|Adopt.*|GTIDEnable|.*Upgrade.*|MySQL57|Membership|Ansible.*|CloudInit.*|ObserveMode|Fleet.*)_.*", ".*@.*"}},
	{"deployments", []string{"Test(Container.*|.*Site.*|TwoHosts|Recover|ExternalEtcd|ClientPath|ServingPrimary)_.*"}},
	{"chaos", []string{"TestChaos.*", "Test(Load|LinkFlap)_.*", "test/sim/mutants", "test/wholeagent"}},
	{"clients", []string{"Test(WebUI|SSO|Status|Service|Example|.*Endpoints|Drain|NewConnections|Rehearsal|OutsideReplica|Connector|Drill|LabBench|BufferPoolWarmUp)_.*"}},
	{"general", []string{".*"}},
}

// separateSubtests run separately from the rest of their tests.
var separateSubtests = []string{
	upgradeFromNewestRelease,
	"TestInvalidRequests_RejectedWithoutChanges/mysql",
	"TestRollingUpgradeAndDowngrade_KeepPrimaryWithExternalStore/with_tls",
	"TestThreeSites_SurviveLossOfSitesAndLinks/mysql",
	"TestTwoSites_SurviveLossOfMinoritySiteAndLink/mysql",
}

// benchmarkTests only measure. scripts/bench.sh runs them.
var benchmarkTests = []string{"TestIdleBenchmark_BesideLastRelease", "TestOutages_MeasureDowntimePerFault", "TestRewindBenchmark_BesideReclone", "TestVerifyBenchmark_BesidePtTableChecksum", "TestWebUI_BenchmarkResponseTimes"}

// mixedPackages have ordinary tests, and also tests of the pool in files with the build tag lab.
var mixedPackages = []string{"internal/web", "internal/cli", "test/sim/mutants", "test/wholeagent"}

// The remaining lists contain regular expressions or packages. An ordinary test takes one slot, and
// two cores have three slots.
var (
	// exclusiveTests run alone.
	exclusiveTests = []string{
		// These occupy all CPUs.
		"TestLoad_SaturatedHostCausesNoFailover", "TestBusyPrimary_CausesNoFailover", "TestFleetOperations_LoseNoWrites",
		"TestOtherScenarios_PassOnMySQL", "TestEndpoints_AllRouteToPrimary",
		// Baton rolls a switchover back if the candidate lacks the CPU time to keep up with these clients.
		"TestSwitchoverUnderLoad_.*",
		// These fail if the machine stalls for a fraction of a second.
		"TestLinkFlap_.*", "TestAgentRestart_WithShortLeaseCausesNoFailover", "TestLabBench_ComparesServiceFailoverWithKeepalived",
		"TestSwitchover_LockedCandidateDoesNotBlockWrites",
	}

	// heavyTests take two slots, because they need more than one core or use short timers.
	heavyTests = []string{
		systemdPackage, "TestWebUI_.*", ".*RealBrowser.*", ".*@frr-new",
		"TestLoad_(BusyServer|FailoverWaits|Reclone|Switchover).*", "TestLabBench_.*", "TestQuickVerify_.*", "TestEndpoints_.*", "TestThreeSites_.*",
		"TestFailover_WorksWithSevenServers", "TestErrantTransactions_OnReplicasAreResolved", "TestService_(FailsOver|FailoverFollows|Operations).*",
		"TestDemo_(FailsOver|OrdinaryUser|Container).*", "TestChaos_.*", "TestFleetRoll_.*", "TestReaderEndpoints_.*", "TestBufferPoolWarmUp_.*",
	}

	// burstyTests limit the outage while servers and agents restart, which needs much more than their average CPU time.
	burstyTests = []string{"TestChaosMatrix_.*"}
)

// sharedLabGroups lists short tests that leave their cluster intact. The tests of a group run in one
// process, which builds the cluster once.
var sharedLabGroups = [][]string{
	{"TestSemiSync_.*", "TestSwitchover_.*", "TestConnector_.*", "TestVIP_DuplicateOnReplicaIsRemoved", "TestConfigReload_.*", "TestFailover_Skips.*",
		"TestAgentStop_.*", "TestServerShutdown_.*", "TestFailoverReport_.*", "TestStoreLeader_.*", "TestDoctor_.*", "TestBackupLock_.*"},
	{"TestAgentCrash_.*", "TestStoreFaults_.*", "TestReplicaFaults_.*", "TestManualServerChanges_.*", "Test.*Password_CausesNoFailover",
		"TestDroppedBatonSchema_.*", "TestReclone_(ReplicaGetsCopy|DonorCrash).*", "TestRejoin_Reclones.*"},
	{"TestSystemdDropIn_.*", "TestSystemdUnit_.*", "TestHostEvents_.*", "TestPackageRemoval_.*", "TestUnixGroupBaton_.*", "TestRecoveryGuide_.*", "TestInstallGuide_CreatesWorkingCluster",
		"TestSetup_RejectsConfigWithoutSystemdUnit", "TestAgent_RestartsUntilNetworkInterfaceExists", "TestFailedStart_.*"},
}
