package bfd

import (
	"bytes"
	"testing"
	"time"
)

func TestPacket_EncodeDecodeRoundTrip(t *testing.T) {
	want := Packet{Diagnostic: NeighborDown, State: Up, Poll: true, Demand: true, Multiplier: 3,
		MyDiscriminator: 0x4f2fd5f2, YourDiscriminator: 0xd67eaedf,
		DesiredTx: 300 * time.Millisecond, RequiredRx: 50 * time.Millisecond}
	b := want.AppendEncoded(nil)
	// The expected bytes follow the packet diagram in RFC 5880, section 4.1.
	if wantBytes := []byte{0x23, 0xe2, 3, 24, 0x4f, 0x2f, 0xd5, 0xf2, 0xd6, 0x7e, 0xae, 0xdf, 0, 4, 0x93, 0xe0, 0, 0, 0xc3,
		0x50, 0, 0, 0, 0}; !bytes.Equal(b, wantBytes) {
		t.Errorf("written as % x, want % x", b, wantBytes)
	}
	if got, err := Parse(b); err != nil || got != want {
		t.Errorf("read %+v, %v, want %+v", got, err, want)
	}
	if got, err := Parse(append(b, "and what the link added"...)); err != nil || got != want {
		t.Errorf("with trailing bytes: %+v, %v", got, err)
	}
}

func TestParse_RejectsInvalidPackets(t *testing.T) {
	good := Packet{State: Up, Multiplier: 3, MyDiscriminator: 1, YourDiscriminator: 2, DesiredTx: time.Second,
		RequiredRx: time.Second}.AppendEncoded(nil)
	for reason, corrupt := range map[string]func(b []byte) []byte{
		"too short":                               func(b []byte) []byte { return b[:23] },
		"empty":                                   func([]byte) []byte { return nil },
		"wrong version":                           func(b []byte) []byte { b[0] = 2 << 5; return b },
		"length field exceeds the packet":         func(b []byte) []byte { b[3] = 25; return b },
		"length field below the minimum":          func(b []byte) []byte { b[3] = 23; return b },
		"zero multiplier":                         func(b []byte) []byte { b[2] = 0; return b },
		"multipoint flag":                         func(b []byte) []byte { b[1] |= flagMultipoint; return b },
		"authenticated":                           func(b []byte) []byte { b[1] |= flagAuthentication; return b },
		"zero sender discriminator":               func(b []byte) []byte { clear(b[4:8]); return b },
		"up without the receiver's discriminator": func(b []byte) []byte { clear(b[8:12]); return b },
	} {
		if p, err := Parse(corrupt(bytes.Clone(good))); err == nil {
			t.Errorf("%s: parsed as %+v, want an error", reason, p)
		}
	}

	if _, err := Parse(good); err != nil {
		t.Fatal(err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(Packet{State: Up, Poll: true, Multiplier: 3, MyDiscriminator: 1, YourDiscriminator: 2, DesiredTx: time.Second,
		RequiredRx: time.Second}.AppendEncoded(nil))
	f.Add([]byte{0x20, 0x40, 3, 24})
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := Parse(b)
		if err != nil {
			return
		}
		again, err := Parse(p.AppendEncoded(nil))
		if err != nil || again != p {
			t.Errorf("%+v is written and read as %+v, %v", p, again, err)
		}

		// No packet from a neighbour may make the session send in a busy loop.
		now := time.Unix(0, 0)
		s := NewSession(Settings{50 * time.Millisecond, 3}, 7, now)
		p.YourDiscriminator = 7
		_ = s.Receive(p, now)
		s.Step(now, 1)
		if next := s.NextDeadline(); !next.After(now) {
			if at, ok := s.DetectionDeadline(); !ok || at.After(now) {
				t.Errorf("after %+v the session is due again immediately", p)
			}
		}
	})
}
