package health

import (
	"fmt"
	"strings"
	"time"
)

// lateOffsite is how many intervals an off-site copy may lag.
const lateOffsite = 2

// maxUnscheduledAge is the age above which a copy without a schedule counts as old.
const maxUnscheduledAge = 7 * 24 * time.Hour

// maxMendCommands bounds the off-site copies that one finding names.
const maxMendCommands = 8

// NoOffsiteTarget is the target of a placeholder copy. The restore of a site reports it, so that the status says
// that the new cluster has no off-site copy. No real target has this name.
const NoOffsiteTarget = "(none)"

// Offsite is an off-site copy of a directory.
type Offsite struct {
	Dir      string  `json:"dir"`
	Target   string  `json:"target"`
	Interval float64 `json:"interval_seconds"`  // 0: its runs follow no schedule, so it is never late
	Point    string  `json:"point,omitempty"`   // the last complete restore point
	Lag      float64 `json:"lag_seconds"`       // seconds since the snapshot of Point, or else since the first run began
	Problem  string  `json:"problem,omitempty"` // why the last run has failed or left something out; or what is in cold storage

	Gaps *OffsiteGaps `json:"gaps,omitempty"` // of Point; nil if it has none
}

// OffsiteGaps are the top directories and buckets within a copy that its last restore point lacks, or holds only
// in part: they were excluded, could not be read, or are newer.
type OffsiteGaps struct {
	Unknown bool     `json:"unknown,omitempty"` // the run has not reported what its point holds
	Count   int      `json:"count"`
	Paths   []string `json:"paths,omitempty"` // the first 100 gaps, less those that the caller may not read
}

// String says what the point lacks.
func (g *OffsiteGaps) String() string {
	shown := g.Paths[:min(len(g.Paths), 3)]
	switch {
	case g.Unknown:
		return "what it holds is not known"
	case len(shown) == 0:
		return fmt.Sprintf("top directories or buckets that it lacks in whole or in part: %d", g.Count)
	case len(shown) < g.Count:
		return fmt.Sprintf("it lacks all or part of %s and %d more", strings.Join(shown, ", "), g.Count-len(shown))
	}
	return "it lacks all or part of " + strings.Join(shown, ", ")
}

// IsOld tells whether the last point is too old to count as protection: the copy is late or, without
// a schedule, was made over a week ago.
func (c Offsite) IsOld() bool {
	if c.Interval == 0 {
		return c.Lag > maxUnscheduledAge.Seconds()
	}
	return c.Lag > lateOffsite*c.Interval
}

// ColdEnding is the suffix that marks an Offsite.Problem as no failure: the run has succeeded, but a part of its
// restore point is in cold storage.
const ColdEnding = ", and a restore needs them thawed"

// Progress says how far the copy is behind.
func (c Offsite) Progress() string {
	if c.Target == NoOffsiteTarget {
		return "no copy since the site was restored"
	}
	if c.Point == "" {
		return "no restore point after " + Span(c.Lag)
	}
	return Span(c.Lag) + " behind"
}

// offsite reports the off-site copies that are missing, in cold storage, failing or late.
func (e *evaluator) offsite() {
	for _, c := range e.Offsite {
		subject := shellWord(c.Dir) + " " + shellWord(c.Target)
		if c.Target == NoOffsiteTarget {
			e.add(NoOffsite, Healthy, subject, "This site was restored, and has no off-site copy: its old archive takes no points of a new cluster.",
				fmt.Sprintf("Run `dfs offsite run / TARGET`, with a new place as TARGET. If you want no copy, run `dfs offsite forget %s`.", subject))
		}
		if strings.HasSuffix(c.Problem, ColdEnding) {
			e.add(OffsiteCold, Healthy, subject, fmt.Sprintf("The off-site copy of %s to %s is in cold storage: %s.", c.Dir, c.Target, noBackticks(c.Problem)),
				fmt.Sprintf("If a restore cannot wait for that, keep the archive out of the lifecycle rules of its bucket, and move its objects back. If the copy is no longer wanted, run `dfs offsite forget %s`.", subject))
		} else if c.Problem != "" {
			state := Healthy // a copy without a schedule does not change the exit code of 'dfs status'
			if c.Interval > 0 {
				state = AtRisk
			}
			e.add(OffsiteFailed, state, subject, fmt.Sprintf("The last off-site run of %s to %s failed: %s.", c.Dir, c.Target, noBackticks(c.Problem)),
				fmt.Sprintf("Remove the cause, and repeat the run. If the copy is no longer wanted, run `dfs offsite forget %s`.", subject))
		}
		if c.Interval > 0 && c.IsOld() {
			e.add(OffsiteLate, AtRisk, subject, fmt.Sprintf("The off-site copy of %s to %s is late: %s.", c.Dir, c.Target, c.Progress()),
				fmt.Sprintf("Check that its runner, the unit dfs-offsite@NAME, is running, and read its log. If the copy is no longer wanted, run `dfs offsite forget %s`.", subject))
		}
	}
}

// restoreAdvice returns the advice to mend lost chunks from the off-site copies, if any has a restore point.
func (e *evaluator) restoreAdvice() []string {
	var commands []string
	for _, c := range e.Offsite {
		if c.Point != "" && len(commands) < maxMendCommands {
			commands = append(commands, fmt.Sprintf("`dfs offsite restore %s %s --mend-only`", shellWord(c.Target), shellWord("dfs:"+c.Dir)))
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return []string{"If the replicas are lost for good, repair the files from the off-site copy: " + strings.Join(commands, ", then ") +
		". That changes nothing else, and names what it cannot repair. Add --env-file FILE for a bucket, and --encryption-key FILE for an encrypted archive."}
}

// shellWord quotes a user's text for a command that an operator may paste. A backtick would end the
// command in advice, so it is written as $'\x60', outside the single quotes.
func shellWord(text string) string {
	needsNoQuotes := func(r rune) bool {
		isLetter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
		isDigit := '0' <= r && r <= '9'
		return isLetter || isDigit || strings.ContainsRune("/:._-", r)
	}
	if strings.TrimLeftFunc(text, needsNoQuotes) == "" {
		return text
	}
	return "'" + strings.NewReplacer("'", `'\''`, "`", `'$'\x60''`).Replace(text) + "'"
}
