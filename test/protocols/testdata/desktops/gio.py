"""Does the jobs of GNOME's Files and of its editors through GIO. Run it in a D-Bus session of its own.

The argument is the URL of the share, and $KEY the password of bob. He may write /home/bob, which is empty and
has a quota of 4 MiB, and read /pub/notice.txt.
"""
import os
import sys
import time

from gi.repository import Gio, GLib

MIB = 1 << 20
NONE = Gio.FileQueryInfoFlags.NONE
share = Gio.File.new_for_uri(sys.argv[1])
home = share.resolve_relative_path("home/bob")


def expect(got, want, what):
    if got != want:
        sys.exit(f"{what}: {got!r:.200}; want {want!r:.200}")


def refused(code, what, job):
    try:
        job()
    except GLib.Error as error:
        if code is not None and not error.matches(Gio.io_error_quark(), code):
            sys.exit(f"{what}: {error}; want {code}")
    else:
        sys.exit(f"{what} is not refused")


def mount():
    def give_password(operation, *_):
        operation.set_username("bob")
        operation.set_password(os.environ["KEY"])
        operation.reply(Gio.MountOperationResult.HANDLED)

    def trust(operation, message, choices):  # the host key
        print("asked:", message, choices)
        operation.set_choice(0)
        operation.reply(Gio.MountOperationResult.HANDLED)

    loop, results = GLib.MainLoop(), []
    operation = Gio.MountOperation()
    for signal, answer in (("ask-password", give_password), ("ask-question", trust)):
        # Without the stop, GIO's own handler would reply a second time.
        operation.connect(signal, lambda *args, signal=signal, answer=answer: (operation.stop_emission_by_name(signal), answer(*args)))
    home.mount_enclosing_volume(Gio.MountMountFlags.NONE, operation, None, lambda _, result: (results.append(result), loop.quit()))
    loop.run()
    home.mount_enclosing_volume_finish(results[0])


def local(name, content):
    with open(name, "wb") as file:
        file.write(content)
    return Gio.File.new_for_path(name)


def copy(source, target):
    source.copy(target, Gio.FileCopyFlags.NONE, None, None, None)


def read(file):
    return file.load_contents(None)[1]


def names(folder):
    return sorted(info.get_name() for info in folder.enumerate_children("standard::name", NONE, None))


def delete_tree(file):
    if file.query_file_type(NONE, None) == Gio.FileType.DIRECTORY:
        for name in names(file):
            delete_tree(file.get_child(name))
    file.delete(None)


def manage_files():
    folder = home.get_child("Büro & Co #1")
    folder.make_directory(None)
    folder.get_child("2026").make_directory(None)
    content = os.urandom(MIB)
    first = folder.get_child("100% sure?.bin")
    copy(local("first", content), first)
    copy(first, folder.get_child("copy"))
    renamed = folder.get_child("copy").set_display_name("renamed", None)
    renamed.move(folder.resolve_relative_path("2026/moved"), Gio.FileCopyFlags.NONE, None, None, None)
    expect(names(folder), ["100% sure?.bin", "2026"], "the folder")
    expect(read(folder.resolve_relative_path("2026/moved")), content, "the moved copy")
    refused(Gio.IOErrorEnum.EXISTS, "a copy over a file", lambda: copy(local("second", b"x"), first))
    delete_tree(folder)
    expect(names(home), [], "the home after the deletion")


def edit():
    """An editor saves on the condition that the file has the tag of its last save."""
    note, tag = home.get_child("note.txt"), None
    for text in (b"one", b"two", b"three"):
        stream = note.replace(tag, False, Gio.FileCreateFlags.NONE, None)
        stream.write_all(text, None)
        time.sleep(1.1)  # the close comes in a later second than the last write
        stream.close(None)
        tag = stream.get_etag()
        if tag is not None:
            expect(note.query_info("etag::value", NONE, None).get_etag(), tag, "the tag after a save")
        expect(read(note), text, "the note")


def make_room():
    video = local("video", os.urandom(3 * MIB))
    copy(video, home.get_child("old.mp4"))
    refused(None, "a copy beyond the quota", lambda: copy(video, home.get_child("new.mp4")))
    home.get_child("old.mp4").delete(None)
    free = home.query_filesystem_info("filesystem::free", None).get_attribute_uint64("filesystem::free")
    expect(free >= 3 * MIB, True, f"Files would begin the copy with {free} free bytes")
    copy(video, home.get_child("new.mp4"))
    expect(read(home.get_child("new.mp4")), read(video), "the new video")


def read_only():
    notice = share.resolve_relative_path("pub/notice.txt")
    refused(Gio.IOErrorEnum.PERMISSION_DENIED, "a save without the right", lambda: notice.replace_contents(b"x", None, False, Gio.FileCreateFlags.NONE, None))
    expect(read(notice), b"notice\n", "the notice")


for job in (mount, manage_files, edit, make_room, read_only):
    print(job.__name__, flush=True)
    job()
