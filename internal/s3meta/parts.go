package s3meta

import (
	"fmt"
	"slices"
	"strings"
)

const (
	MaxParts     = 10000    // of a multipart upload
	MaxPut       = 5 << 30  // bytes of a part, or of an object in one request
	maxPartsText = 16 << 10 // bytes of AttrParts, and of AttrPartSums
)

// SetPartSizes stores runs of equal sizes, like "12x8388608 1x77". Sizes too uneven for 16 KiB
// are not stored, and the object then reads as one part.
func (m Metadata) SetPartSizes(sizes []int64) {
	var runs []string
	first := 0 // where the current run begins
	for i := 1; i <= len(sizes); i++ {
		if i == len(sizes) || sizes[i] != sizes[first] {
			runs = append(runs, fmt.Sprintf("%dx%d", i-first, sizes[first]))
			first = i
		}
	}
	m.setList(AttrParts, runs)
}

// SetPartChecksums stores one value per part, in the object's algorithm, if they fit into 16 KiB.
func (m Metadata) SetPartChecksums(values []string) { m.setList(AttrPartSums, values) }

// setList stores items with spaces between them. If they do not fit, it sets an empty value, which Stored drops.
func (m Metadata) setList(name string, items []string) {
	m[name] = strings.Join(items, " ")
	if len(m[name]) > maxPartsText {
		m[name] = ""
	}
}

// PartSizes returns the stored sizes, or nil unless they add up to total.
func PartSizes(attributes Attributes, total int64) (sizes []int64) {
	text, _ := attributes.Get(AttrParts)
	for run := range strings.FieldsSeq(text) {
		var count int
		var size int64
		if _, err := fmt.Sscanf(run, "%dx%d", &count, &size); err != nil {
			return nil
		}
		if count < 1 || count > MaxParts-len(sizes) {
			return nil
		}
		if size < 0 || size > total/int64(count) { // divides, because count*size could overflow
			return nil
		}
		sizes = append(sizes, slices.Repeat([]int64{size}, count)...)
		total -= int64(count) * size
	}
	if total != 0 {
		return nil
	}
	return sizes
}

// PartChecksums returns the checksums of an object's parts, or nil unless exactly count of them are stored.
func PartChecksums(attributes Attributes, count int) (sums []Checksum) {
	algorithm := ChecksumOf(attributes).Algorithm
	text, _ := attributes.Get(AttrPartSums)
	for value := range strings.FieldsSeq(text) {
		sums = append(sums, Checksum{algorithm, value})
	}
	if len(sums) != count || algorithm == "" {
		return nil
	}
	return sums
}
