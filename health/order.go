package health

import (
	"cmp"
	"slices"
	"strings"
)

// Rack returns the name of the server's rack; "" if it has none.
func (s *ServerStatus) Rack() string {
	if s.DataNode == nil {
		return ""
	}
	return s.DataNode.Rack
}

// ServersByRack is ServerList in the order for people: by rack, and host2 before host10.
func (s *Status) ServersByRack() []ServerStatus {
	list := s.ServerList()
	slices.SortStableFunc(list, func(a, b ServerStatus) int {
		return cmp.Or(compareNames(a.Rack(), b.Rack()), compareNames(a.Name, b.Name))
	})
	return list
}

// compareNames orders names as text, but runs of digits as numbers.
func compareNames(a, b string) int {
	restA, restB := a, b
	for restA != "" && restB != "" {
		numberA, numberB := leadingDigits(restA), leadingDigits(restB)
		if numberA == "" || numberB == "" {
			if restA[0] != restB[0] {
				return cmp.Compare(restA[0], restB[0])
			}
			restA, restB = restA[1:], restB[1:]
			continue
		}
		valueA, valueB := strings.TrimLeft(numberA, "0"), strings.TrimLeft(numberB, "0")
		if valueA != valueB { // without leading zeros, the longer number is the larger
			return cmp.Or(cmp.Compare(len(valueA), len(valueB)), strings.Compare(valueA, valueB))
		}
		restA, restB = restA[len(numberA):], restB[len(numberB):]
	}
	// The name that has ended comes first. Names that differ only in leading zeros are ordered as text.
	return cmp.Or(cmp.Compare(len(restA), len(restB)), strings.Compare(a, b))
}

func leadingDigits(text string) string {
	return text[:len(text)-len(strings.TrimLeft(text, "0123456789"))]
}
