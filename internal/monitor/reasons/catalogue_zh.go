package reasons

// chaptersZH maps the English title of each category of reason codes to its Chinese title and
// introduction.
var chaptersZH = map[string][2]string{
	"Why a primary was replaced": {"主库为什么被替换",
		"新 epoch 的原因，显示在历史和 `baton status` 中。"},
	"Failover and switchover steps, and other changes of the record": {"切换的步骤和集群记录的其他变化",
		"在 `baton history EPOCH --verbose` 的输出中各占一行。"},
	"Why Baton takes no action": {"Baton 为什么没有动作",
		"出现了问题或有操作正在进行，Baton 在等待。`baton status` 会显示原因。"},
	"Why a node was rejected or chosen": {"节点为什么落选或当选",
		"`baton history EPOCH --verbose` 为每个节点显示一条；`baton switchover --dry-run` 可以事先查看。"},
	"Result of a back-fill": {"补取 binlog 的结果",
		"异步模式的任期结束后：只存在于故障数据库 binlog 中的事务是否已全部取回？`baton history EPOCH` 会给出答案。"},
	"Why a failover is at risk or not possible": {"故障切换为什么有风险或无法进行",
		"`baton status` 中故障切换就绪状态的原因。它也会给出其他各章中的原因。"},
	"Conditions": {"异常",
		"某台主机上不正常的地方。`baton status` 会一直显示，直到恢复正常。"},
	"Health checks of a service": {"服务的健康检查",
		"只有服务集群会报告这些原因。"},
}

var severitiesZH = map[Severity]string{Normal: "正常", Notice: "注意", Warning: "警告", Critical: "严重"}
