package clustertest

import (
	"regexp"
	"slices"
	"strings"
)

const (
	// tokenPattern matches a word together with the words that are joined to it, so that a reason
	// code, configuration key, flag or path is one token.
	tokenPattern = `(?i)data loss|ack set|(?:binary|relay) log|[-/]*\w+(?:[-./]\w+)*`
	wordPattern  = `^(?:primar(?:y|ies)|replica\w*|databases?|servers?|mysql|mariadb|sql|gtids?|semi-sync\w*|` +
		`binlogs?|transactions?|commits?|statements?|writ(?:e|es|ers?|able)|read[-_]only|lossless|async\w*|backlog|lag|rejoin|reclone|` +
		`acks|data loss|ack set|binary log|relay log)$`
	chinesePattern = `主库|从库|数据库|复制|事务|写入|只读|可写|半同步|回放|确认集合|丢失数据|数据丢失|语句`
)

// DatabaseWords returns the English and Chinese words in text that make sense only for a database,
// each once. Operators of a service cluster must not be shown any.
func DatabaseWords(text string) []string {
	isDatabaseWord := regexp.MustCompile(wordPattern).MatchString
	found := regexp.MustCompile(chinesePattern).FindAllString(text, -1)
	for _, token := range regexp.MustCompile(tokenPattern).FindAllString(text, -1) {
		if word := strings.ToLower(token); isDatabaseWord(word) {
			found = append(found, word)
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}
