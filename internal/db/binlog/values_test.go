package binlog

import (
	"encoding/hex"
	"math/rand/v2"
	"testing"
)

// Current servers do not create these types. Package txreport tests the others with real servers.
func TestCell_DecodesOldTemporalTypes(t *testing.T) {
	for want, tt := range map[string]struct {
		typeCode byte
		data     string
	}{
		"-12:34:56":           {typeOldTime, "c01dfe"},
		"9999-12-31 23:59:59": {typeOldDateTime, "7787d105f15a0000"},
		"256":                 {typeOldTimestamp, "00010000"},
	} {
		data, _ := hex.DecodeString(tt.data)
		if got := (Cell{typeCode: tt.typeCode, data: data}).Decode(); got.Text != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

// A log without checksums can contain any bytes, which must not crash the agent.
func TestCell_DecodesDamagedValues(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	randomBytes := func(n int) []byte {
		b := make([]byte, n)
		for i := range b {
			b[i] = byte(random.IntN(256) >> random.IntN(9))
		}
		return b
	}
	for i := range 256 * 3000 {
		cell := Cell{typeCode: byte(i), meta: randomBytes(2)}
		if size, isKnown := readColumnSize(cell.typeCode, &eventCursor{unread: cell.meta}); isKnown {
			cell.data = randomBytes(size.fixedBytes + size.prefixBytes*random.IntN(20))
			cell.Decode()
		}
	}
	cycle := Cell{typeCode: typeJSON, data: []byte{jsonSmallArray, 1, 0, 7, 0, jsonSmallArray, 0, 0}}
	if !cycle.Decode().IsIncomplete {
		t.Error("an array that contains itself was decoded")
	}
}
