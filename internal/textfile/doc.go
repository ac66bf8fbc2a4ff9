// Package textfile turns the files that users write into text. Editors and shells save the same
// text in several ways: Notepad with a byte order mark and CRLF, PowerShell in UTF-16. Whoever reads
// such a file calls Decode first, so that no parser needs to know of that.
//
// The parsers of package credential are the exception, and credential.Clean says why.
package textfile
