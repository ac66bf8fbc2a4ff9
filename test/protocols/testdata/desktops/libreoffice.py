"""Edits documents over WebDAV with LibreOffice Writer. The argument and the files are those of gio.py."""
import base64
import os
import subprocess
import sys
import time
import urllib.error
import urllib.request

import uno
import unohelper
from com.sun.star.beans import PropertyValue
from com.sun.star.connection import NoConnectException
from com.sun.star.task import XInteractionHandler

share = sys.argv[1]


def expect(got, want, what):
    if got != want:
        sys.exit(f"{what}: {got!r}; want {want!r}")


def status_of(method, path, body=None):
    """Asks as another program of bob, which holds no lock."""
    password = base64.b64encode(b"bob:" + os.environ["KEY"].encode()).decode()
    request = urllib.request.Request(share + path, body, {"Authorization": "Basic " + password}, method=method)
    try:
        return urllib.request.urlopen(request).status
    except urllib.error.HTTPError as error:
        return error.code


class Person(unohelper.Base, XInteractionHandler):
    """Types the password. Any other dialog is noted, and cancelled."""

    dialogs = []

    def handle(self, request):
        choices = {type.typeName.rsplit(".", 1)[1]: choice for choice in request.getContinuations() for type in choice.getTypes()}
        if "XInteractionSupplyAuthentication" in choices or "XInteractionSupplyAuthentication2" in choices:
            login = choices.get("XInteractionSupplyAuthentication") or choices["XInteractionSupplyAuthentication2"]
            login.setUserName("bob")
            login.setPassword(os.environ["KEY"])
            login.select()
        else:
            self.dialogs.append(sorted(choices))
            choices["XInteractionAbort"].select()


def options(**values):
    return tuple(PropertyValue(Name=name, Value=value) for name, value in dict(values, InteractionHandler=Person()).items())


def connect(office, pipe):
    here = uno.getComponentContext()
    resolver = here.ServiceManager.createInstanceWithContext("com.sun.star.bridge.UnoUrlResolver", here)
    while office.poll() is None:
        try:
            there = resolver.resolve(f"uno:pipe,name={pipe};urp;StarOffice.ComponentContext")
            return there.ServiceManager.createInstanceWithContext("com.sun.star.frame.Desktop", there)
        except NoConnectException:
            time.sleep(0.2)
    sys.exit(f"LibreOffice has ended with {office.returncode}")


def work(desktop):
    def load(url):
        return desktop.loadComponentFromURL(url, "_blank", 0, options(Hidden=True))

    path = "home/bob/report.odt"
    document = load("private:factory/swriter")
    document.Text.String = "draft"
    document.storeAsURL(share + path, options(FilterName="writer8"))
    document.close(True)

    document = load(share + path)
    expect(document.isReadonly(), False, "his own document is read-only")
    expect(status_of("PUT", path, b"x"), 423, "an upload over the open document")
    for number in range(10):
        document.Text.String = f"version {number}"
        document.store()
    document.close(True)

    document = load(share + path)
    expect(document.Text.String, "version 9", "the text after ten saves")
    document.close(True)
    expect(status_of("DELETE", path), 204, "the deletion of the closed document")
    expect(Person.dialogs, [], "the dialogs")

    # LibreOffice ignores an empty supportedlock, and reports the refusal of its LOCK. Only that makes it open
    # the document read-only: without any LOCK it would let him edit what he cannot save.
    document = load(share + "pub/notice.txt")
    expect(document.Text.String.strip(), "notice", "the notice")
    expect(document.isReadonly(), True, "a document that he may only read is read-only")
    document.close(True)


pipe = f"dfs{os.getpid()}"
office = subprocess.Popen(["soffice", "--headless", "--norestore", f"--accept=pipe,name={pipe};urp;"], start_new_session=True)
try:
    work(connect(office, pipe))
finally:
    os.killpg(office.pid, 9)
