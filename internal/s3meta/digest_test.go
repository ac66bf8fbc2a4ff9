package s3meta

import (
	"encoding/hex"
	"testing"
)

func value(a Algorithm, data []byte) string {
	h := a.New()
	h.Write(data)
	return EncodeDigest(h)
}

// The CRCs have the check values of their definitions, and xxHash those for no input.
func TestKnownValues(t *testing.T) {
	for name, test := range map[string][2]string{
		"crc32": {"123456789", "cbf43926"}, "Crc32c": {"123456789", "e3069283"}, "CRC64NVME": {"123456789", "ae8b14860a799888"},
		"xxhash64": {"", "ef46db3751d8e999"}, "xxhash3": {"", "2d06800538d394c2"}, "xxhash128": {"", "99aa06d3014798d86001c324468d497f"},
	} {
		a, ok := ParseAlgorithm(name)
		if !ok {
			t.Fatalf("%s is not known", name)
		}
		if raw, valid := a.decode(value(a, []byte(test[0]))); !valid || hex.EncodeToString(raw) != test[1] {
			t.Errorf("%s: %x; want %s", name, raw, test[1])
		}
	}
}

func FuzzConcat(f *testing.F) {
	f.Add([]byte("head"), make([]byte, 1000))
	f.Add([]byte{}, []byte{})
	f.Fuzz(func(t *testing.T, head, tail []byte) {
		for a := range algorithms {
			got, ok := a.Concat(value(a, head), value(a, tail), int64(len(tail)))
			if want := value(a, append(head[:len(head):len(head)], tail...)); ok != a.IsCRC() || ok && got != want {
				t.Errorf("%s: %s, %v; want %s", a, got, ok, want)
			}
		}
	})
}
