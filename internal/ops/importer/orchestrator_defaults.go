package importer

import "strings"

// orchestratorDefaults lists orchestrator's default values for the settings that Baton does not
// import. Defaults that are empty, 0 or false are omitted.
const orchestratorDefaults = `
	ListenAddress=:3000 AgentsServerPort=:3001 StatusEndpoint=/api/status BackendDB=mysql RaftBind=127.0.0.1:10008 DefaultRaftPort=10008
	ExpectFailureAnalysisConcensus=true MySQLOrchestratorMaxPoolConnections=128 MySQLOrchestratorPort=3306 MySQLTopologyUseMixedTLS=true
	MySQLConnectTimeoutSeconds=2 MySQLOrchestratorReadTimeoutSeconds=30 MySQLDiscoveryReadTimeoutSeconds=10
	MySQLTopologyReadTimeoutSeconds=600 TLSCacheTTLFactor=100 InstancePollSeconds=5 InstanceWriteBufferSize=100
	InstanceFlushIntervalMilliseconds=100 UnseenInstanceForgetHours=240 DiscoveryMaxConcurrency=300 DiscoveryQueueCapacity=100000
	InstanceBulkOperationsWaitTimeoutSeconds=10 HostnameResolveMethod=default MySQLHostnameResolveMethod=@@hostname
	SkipBinlogServerUnresolveCheck=true ExpiryHostnameResolvesMinutes=60 ReasonableReplicationLagSeconds=10
	ReasonableMaintenanceReplicationLagSeconds=20 CandidateInstanceExpireMinutes=60 AuthUserHeader=X-Forwarded-User PowerAuthUsers=*
	AccessTokenUseExpirySeconds=60 AccessTokenExpiryMinutes=1440 SupportFuzzyPoolHostnames=true InstancePoolExpiryMinutes=60
	AgentPollMinutes=60 UnseenAgentForgetHours=6 StaleSeedFailMinutes=60 SeedAcceptableBytesDiff=8192 BinlogEventsChunkSize=10000
	ReduceReplicationAnalysisCount=true FailureDetectionPeriodBlockMinutes=60 RecoveryPeriodBlockMinutes=60 RecoveryPeriodBlockSeconds=3600
	ProcessesShellCommand=bash CoMasterRecoveryMustPromoteOtherCoMaster=true DetachLostSlavesAfterMasterFailover=true
	ApplyMySQLPromotionAfterMasterFailover=true RemoteSSHCommandUseSudo=true GraphiteConvertHostnameDotsToUnderscores=true
	GraphitePollSeconds=60 KVClusterMasterPrefix=mysql/master ConsulScheme=http`

// hasOrchestratorDefault reports whether a setting is empty or has orchestrator's default value.
func hasOrchestratorDefault(s Setting) bool {
	for entry := range strings.FieldsSeq(orchestratorDefaults) {
		if name, value, _ := strings.Cut(entry, "="); strings.EqualFold(name, s.Name) {
			return s.Value == value || s.Value == ""
		}
	}
	return isFalseOrEmpty(s.Value) || s.Value == "{}"
}
