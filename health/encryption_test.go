package health

import "testing"

func TestOnlyALostKeyForbidsAReboot(t *testing.T) {
	for name, c := range map[string]struct {
		encryption Encryption
		lost       bool
	}{
		"no attribute":                     {Encryption{Method: Fscrypt, HasMasterKey: true}, true},
		"a good attribute":                 {Encryption{Method: Fscrypt, HasMasterKey: true, Key: "0123456789abcdef"}, false},
		"another tool beside a master key": {Encryption{Method: Fscrypt, HasMasterKey: true, ExternalKey: true}, false},
		"another tool alone":               {Encryption{Method: Fscrypt}, false},
		"LUKS":                             {Encryption{Method: DMCrypt, HasMasterKey: true}, false},
	} {
		s := well()
		reports(Server{Dir: "/var/lib/dfs", Encryption: c.encryption})(s)
		s.Judge()
		if s.Has(KeyLost) != c.lost {
			t.Errorf("%s: the findings are %+v", name, s.Findings)
		}
		if obstacle := s.LockedOutByReboot(nil, []string{"dn2"}); (obstacle != "") != c.lost {
			t.Errorf("%s: the obstacle is %q", name, obstacle)
		}
		if obstacle := s.LockedOutByReboot([]string{"dn2"}, []string{"dn1", "dn3"}); obstacle != "" {
			t.Errorf("%s: the obstacle for other nodes is %q", name, obstacle)
		}
	}
}
