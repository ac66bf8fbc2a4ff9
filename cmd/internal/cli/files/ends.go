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
	// sign is the '+' or '-' before the count, or 0. head -n -5 omits the last 5 lines; tail -n +5 starts at line 5.
	sign byte
}

// extentFlag is the flag -n or -c. Both flags write to the same extent.
type extentFlag struct {
	*extent
	isBytesFlag bool // -c
}

func (f extentFlag) Type() string {
	if f.isBytesFlag {
		return "size"
	}
	return "uint"
}

// String returns the default that the help shows. Only -n has a default.
func (f extentFlag) String() string {
	if f.isBytesFlag {
		return ""
	}
	return strconv.FormatInt(f.count, 10)
}

func (f extentFlag) Set(text string) (err error) {
	*f.extent = extent{inBytes: f.isBytesFlag}
	if strings.HasPrefix(text, "+") || strings.HasPrefix(text, "-") {
		f.sign, text = text[0], text[1:]
	}
	f.count, err = dfs.ParseSize(text)
	if err != nil && !f.isBytesFlag {
		err = arguments.Errorf("it must be a number of lines, like 20")
	}
	return err
}

// add adds -n and -c to a command. signHelp says what a sign before the number means.
func (e *extent) add(command *cobra.Command, signHelp string) {
	e.count = 10
	command.Flags().VarP(extentFlag{extent: e}, "lines", "n", "print `N` lines; "+signHelp)
	command.Flags().VarP(extentFlag{extent: e, isBytesFlag: true}, "bytes", "c", "the same in bytes, like 100 or 4KiB")
}

const (
	// likelyLinesSize is how many bytes at either end of a file are opened first, in search of the wanted lines.
	likelyLinesSize = 4 << 20
	// readAhead is how many bytes head may fetch ahead of what it has printed.
	readAhead = 32 << 20
)

// errBeyondRange says that more of a file is needed than was opened. Nothing has been printed yet.
var errBeyondRange = errors.New("the lines reach beyond the range that was opened")

// openFile is a file that was opened for reading only a range of its bytes.
type openFile struct {
	*client.File
	readable client.Range
}

func (f openFile) isWhole() bool { return f.readable.Length >= f.Size() }

// eachFile opens each file that the arguments stand for, and calls read with it. So that a large file costs no more
// than a small one, it first opens only the range that guessRange chooses. If read returns errBeyondRange, eachFile
// opens the whole file and calls read again.
func eachFile(ctx context.Context, r *subcommand.Run, c *client.Client, args []string, guessRange func(size int64) client.Range, read func(openFile) error) error {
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
		if err := readRange(path, guessRange); !errors.Is(err, errBeyondRange) {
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
	return client.Range{Length: likelyLinesSize}
}

func (e *extent) printHead(w io.Writer, f openFile) error {
	switch {
	case e.sign == '-': // all but the last e.count lines or bytes
		length, err := e.startOfLast(f)
		if err != nil {
			return err
		}
		return f.WriteRange(w, 0, length, readAhead)
	case e.inBytes:
		return f.WriteRange(w, 0, min(e.count, f.Size()), readAhead)
	case f.isWhole():
		return copyLines(w, bufio.NewReader(f), e.count)
	}
	return printFirstLines(w, f, e.count)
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

// copyLines copies count lines, or as many as there are.
func copyLines(w io.Writer, r *bufio.Reader, count int64) error {
	for count > 0 {
		piece, err := r.ReadSlice('\n')
		if _, writeErr := w.Write(piece); writeErr != nil {
			return writeErr
		}
		switch err {
		case nil:
			count--
		case bufio.ErrBufferFull: // the line goes on in the next piece
		case io.EOF:
			return nil
		default:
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
			paths, _, _ := expand(ctx, r, c, args[0]) // eachFile meets an error again, and reports it
			if len(args) > 1 || len(paths) > 1 {
				return arguments.Errorf("-f follows one file; run it once for each")
			}
		}
		return eachFile(ctx, r, c, args, e.tailRange, func(f openFile) error {
			from, err := e.tailOffset(f)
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
	length := int64(likelyLinesSize)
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

// tailOffset returns the offset from which tail prints.
func (e *extent) tailOffset(f openFile) (int64, error) {
	if e.sign != '+' {
		return e.startOfLast(f)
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

// startOfLast returns the offset at which the last e.count lines or bytes of a file begin.
func (e *extent) startOfLast(f openFile) (int64, error) {
	if e.inBytes || e.count == 0 {
		return max(0, f.Size()-e.count), nil
	}
	block := make([]byte, dfs.BlockSize)
	linesLeft := e.count
	// Search backwards for newlines. Skip the last byte: a newline there starts no further line.
	for end := f.Size() - 1; end > 0; end -= dfs.BlockSize {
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
			linesLeft--
			if linesLeft == 0 {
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

// followFile is tail -f: it prints what is appended to a file. printed is the entry of the file when it was last
// printed. Events only say when to read the file again, so it does not matter if some are missed.
func followFile(ctx context.Context, r *subcommand.Run, c *client.Client, printed client.Entry) error {
	path := printed.Path
	for {
		since, err := c.LastEvent(ctx, path) // before the read, so that any later append ends the wait below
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
			printErr := printFrom(r, f, printed.Size)
			err = cmp.Or(printErr, f.Close())
			printed = now
		}
		if err := unlessMissing(err); err != nil { // a file that is gone may come back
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
