package files

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// extent is how much of a file the subcommands head and tail print. If both -n and -c are given, the last one
// counts.
type extent struct {
	count   int64 // of lines, or of bytes if inBytes
	inBytes bool
	sign    byte // before the count, or 0: head -n -5 omits the last 5 lines, and tail -n +5 starts at line 5
}

// extentFlag is -n or -c.
type extentFlag struct {
	*extent
	bytes bool // it is -c
}

func (f extentFlag) Type() string {
	if f.bytes {
		return "size"
	}
	return "uint"
}

func (f extentFlag) String() string {
	if f.bytes {
		return ""
	}
	return strconv.FormatInt(f.count, 10)
}

func (f extentFlag) Set(text string) (err error) {
	*f.extent = extent{inBytes: f.bytes}
	if strings.HasPrefix(text, "+") || strings.HasPrefix(text, "-") {
		f.sign, text = text[0], text[1:]
	}
	if f.count, err = dfs.ParseSize(text); err != nil && !f.bytes {
		err = arguments.Errorf("it must be a number of lines, like 20")
	}
	return err
}

// add adds -n and -c to a command. signed is the help on what a sign before the number means.
func (e *extent) add(command *cobra.Command, signed string) {
	e.count = 10
	command.Flags().VarP(extentFlag{e, false}, "lines", "n", "print `N` lines; "+signed)
	command.Flags().VarP(extentFlag{e, true}, "bytes", "c", "the same in bytes, like 100 or 4KiB")
}

const (
	// glance is how many bytes at either end of a file are expected to have the lines that are asked for.
	glance = 4 << 20
	// readAhead is the memory in bytes for a range that is printed.
	readAhead = 32 << 20
)

// errBeyondRange says that more of a file is needed than was opened. Nothing has been printed yet.
var errBeyondRange = errors.New("the lines reach beyond the range that was opened")

// openFile is a file and the bytes of it that can be read.
type openFile struct {
	*client.File
	readable client.Range
}

func (f openFile) isWhole() bool { return f.readable.Length >= f.Size() }

// eachFile is eachPath for files that are read. It first opens only the range that likely returns for the size
// of a file, so that a large file costs no more than a small one. If read returns errBeyondRange, eachFile opens
// the whole file and calls read again.
func eachFile(ctx context.Context, r *subcommand.Run, c *client.Client, args []string, likely func(size int64) client.Range, read func(openFile) error) error {
	readRange := func(path dfs.Path, choose func(size int64) client.Range) (err error) {
		f := openFile{readable: client.Range{Length: math.MaxInt64}}
		f.File, err = c.OpenWith(ctx, path.String(), client.OpenOptions{Range: func(e client.Entry) client.Range {
			f.readable = choose(e.Size)
			return f.readable
		}})
		if err != nil {
			return err
		}
		defer f.Close()
		return read(f)
	}
	return eachPath(ctx, r, c, args, func(path dfs.Path) error {
		if err := readRange(path, likely); !errors.Is(err, errBeyondRange) {
			return err
		}
		return readRange(path, func(int64) client.Range { return client.Range{Length: math.MaxInt64} })
	})
}

func headCommand(r *subcommand.Run) *cobra.Command {
	var e extent
	command := &cobra.Command{
		Use:     "head PATH...",
		Short:   "Print the beginning of files",
		Example: `  dfs head -n 3 /data/table.csv`,
		Args:    cobra.MinimumNArgs(1),
	}
	e.add(command, "-N prints all but the last N")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachFile(ctx, r, c, args, e.headRange, func(f openFile) error {
			return e.printHead(r.Stdout, f)
		})
	})
	return command
}

// headRange returns the bytes that head is likely to read.
func (e *extent) headRange(size int64) client.Range {
	switch {
	case e.sign == '-':
		return client.Range{Length: size}
	case e.inBytes:
		return client.Range{Length: e.count}
	}
	return client.Range{Length: glance}
}

func (e *extent) printHead(w io.Writer, f openFile) (err error) {
	length := min(e.count, f.Size())
	switch {
	case e.sign == '-': // all but the last count
		length, err = e.lastBegin(f)
	case !e.inBytes && f.isWhole():
		return copyLines(w, bufio.NewReader(f), e.count)
	case !e.inBytes: // lines, and only the beginning is open
		return printFirstLines(w, f, e.count)
	}
	if err != nil {
		return err
	}
	return f.WriteRange(w, 0, length, readAhead)
}

// printFirstLines prints the first count lines if they end within the opened range. Otherwise it prints nothing,
// and returns errBeyondRange.
func printFirstLines(w io.Writer, f openFile, count int64) error {
	var lines bytes.Buffer
	start := io.NewSectionReader(f, 0, f.readable.Length)
	if err := copyLines(&lines, bufio.NewReaderSize(start, dfs.BlockSize), count); err != nil {
		return err
	}
	if int64(lines.Len()) == f.readable.Length { // the last line may go on beyond the range
		return errBeyondRange
	}
	_, err := lines.WriteTo(w)
	return err
}

func copyLines(w io.Writer, r *bufio.Reader, count int64) error {
	for count > 0 {
		piece, err := r.ReadSlice('\n')
		if _, failed := w.Write(piece); failed != nil || err == io.EOF {
			return failed
		}
		if err == nil {
			count--
		} else if err != bufio.ErrBufferFull {
			return err
		}
	}
	return nil
}

func tailCommand(r *subcommand.Run) *cobra.Command {
	var e extent
	command := &cobra.Command{
		Use:     "tail PATH...",
		Short:   "Print the end of files",
		Long:    `Print the end of files. -f keeps printing what is appended, and follows the name if the file is replaced.`,
		Example: `  dfs tail -f /logs/app.log`,
		Args:    cobra.MinimumNArgs(1),
	}
	e.add(command, "+N prints from line N on")
	follow := command.Flags().BoolP("follow", "f", false, "wait for appended data until interrupted")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if *follow {
			if paths, _, _ := expand(ctx, r, c, args[0]); max(len(args), len(paths)) > 1 { // eachFile reports what fails
				return arguments.Errorf("-f follows one file; run it once for each")
			}
		}
		return eachFile(ctx, r, c, args, e.tailRange, func(f openFile) error {
			from, err := e.tailOf(f)
			if err != nil {
				return err
			}
			if err := printFrom(r, f.File, from); err != nil || !*follow {
				return err
			}
			return untilInterrupted(ctx, followFile(ctx, r, c, f.Entry()))
		})
	})
	return command
}

// tailRange returns the bytes that tail is likely to read.
func (e *extent) tailRange(size int64) client.Range {
	length := int64(glance)
	switch {
	case e.sign == '+' && e.inBytes: // from byte count on, counted from 1
		length = max(0, size-max(0, e.count-1))
	case e.sign == '+': // lines must be counted from the start
		length = size
	case e.inBytes:
		length = e.count
	}
	length = min(length, size)
	return client.Range{Offset: size - length, Length: length}
}

// tailOf returns the offset from which tail prints.
func (e *extent) tailOf(f openFile) (int64, error) {
	if e.sign != '+' {
		return e.lastBegin(f)
	}
	if e.inBytes {
		return min(max(0, e.count-1), f.Size()), nil
	}
	var skipped byteCounter
	err := copyLines(&skipped, bufio.NewReader(f), e.count-1)
	return int64(skipped), err
}

type byteCounter int64

func (n *byteCounter) Write(p []byte) (int, error) {
	*n += byteCounter(len(p))
	return len(p), nil
}

// lastBegin returns the offset at which the last e.count lines or bytes of a file begin.
func (e *extent) lastBegin(f openFile) (int64, error) {
	if e.inBytes || e.count == 0 {
		return max(0, f.Size()-e.count), nil
	}
	block, left := make([]byte, dfs.BlockSize), e.count
	for end := f.Size() - 1; end > 0; end -= dfs.BlockSize { // the last byte ends a line in any case
		begin := max(0, end-dfs.BlockSize)
		if begin < f.readable.Offset {
			return 0, errBeyondRange
		}
		if _, err := f.ReadAt(block[:end-begin], begin); err != nil {
			return 0, err
		}
		for i, b := range slices.Backward(block[:end-begin]) {
			if b != '\n' {
				continue
			}
			if left--; left == 0 {
				return begin + int64(i) + 1, nil
			}
		}
	}
	return 0, nil
}

func printFrom(r *subcommand.Run, f *client.File, offset int64) error {
	_, err := f.Seek(offset, io.SeekStart)
	if err == nil {
		_, err = f.WriteTo(r.Stdout)
	}
	return err
}

// followFile is tail -f: it prints what is appended to a file. printed is the file as far as it has been
// printed. Events only say when to read the file again, so it does not matter if some are missed.
func followFile(ctx context.Context, r *subcommand.Run, c *client.Client, printed client.Entry) error {
	for path := printed.Path; ; {
		since, err := c.LastEvent(ctx, path)
		if err != nil {
			return err
		}
		replaced := func(now client.Entry) bool { return now.Inode != printed.Inode || now.Size < printed.Size }
		f, err := c.OpenWith(ctx, path, client.OpenOptions{Range: func(now client.Entry) client.Range {
			if replaced(now) {
				return client.Range{Length: now.Size}
			}
			return client.Range{Offset: printed.Size, Length: now.Size - printed.Size}
		}})
		if err == nil {
			now := f.Entry()
			if replaced(now) {
				r.Notice(path + " was replaced or truncated; printing it from the start")
				printed.Size = 0
			}
			err, printed = cmp.Or(printFrom(r, f, printed.Size), f.Close()), now
		}
		if err := unlessMissing(err); err != nil {
			return err
		}
		for _, err = range c.Watch(ctx, path, since) { // wait for one event
			break
		}
		if err != nil && !errors.Is(err, client.ErrTooLate) { // ErrTooLate: events were missed
			return err
		}
	}
}
