package web

// chineseRecloneMessages has the messages about the need for a reclone, and about incomplete copies.
var chineseRecloneMessages = []bilingualText{
	{"%s refuses to send its binary log from this server's position (error 1236)", "%s 拒绝从本数据库的位置发送二进制日志（错误 1236）"},
	{"%s; if this persists, run `baton rejoin %s --reclone`, which keeps the old data. The server reports: %s", "%s；如果持续如此，请执行 `baton rejoin %s --reclone`，旧数据会保留。数据库报告：%s"},
	{"the old data of %s may have transactions that no other node has (error 1236): omit --drop-old", "%s 的旧数据中可能有其他节点都没有的事务（错误 1236）：请去掉 --drop-old"},
	{"a filter may have left its data incomplete (%s)", "过滤规则可能使它的数据不完整（%s）"},
	{"it has not applied transactions that %s has purged, so its copy could not catch up", "它还没有回放 %s 已清理的事务，因此它的副本无法追上"},
	{"the replica with the least lag", "延迟最小的从库"},
	{"move the binary logs and relay logs in %s: %w", "移动 %s 中的二进制日志和中继日志：%s"},
	{"run %s --print-defaults: %w", "运行 %s --print-defaults：%s"},
	{"the option files of %s are for the data directory %s: correct server.program", "%s 的选项文件对应的数据目录是 %s：请更正 server.program"},
	{"a reclone cannot replace storage engine files outside the data directory (%s): stop the server, move the files to %s and remove these options, or restore this server from a backup",
		"重新克隆无法替换数据目录之外的存储引擎文件（%s）：请停止数据库，把这些文件移到 %s 并删除这些选项，或者用备份恢复本数据库"},
}
