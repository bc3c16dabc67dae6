package web

// chineseVerificationMessages has the messages about replicas whose data differs.
var chineseVerificationMessages = []bilingualText{
	{"its data differs from that of %l in %v", "它的数据与 %s 不一致：%s"},
	{"start a data comparison", "开始数据校验"},
	{"interrupt the data comparison", "中断数据校验"},
	{"it has filters that the primary does not have: %v", "它设置了主库没有的过滤规则：%s"},
	{"its data differs (data-differs)", "它的数据不一致（data-differs）"},
	{"its data differs (data-differs), so it must be named with --from", "它的数据不一致（data-differs），必须用 --from 指定"},
	{"%s. With --force, clients would use such data", "%s。加上 --force 后，客户端将使用这样的数据"},
	{"Repair it first (docs/verify.md), accept its data with `baton switchover --to %w --force`, or %s",
		"请先修复它（docs/verify.md），或用 `baton switchover --to %s --force` 接受它的数据，或者%s"},
}
