"""A database in the working directory: databases.py sqlite|lmdb|writemap work|verify NUMBER

work commits transactions until the file $STOP appears, and prints the key of each. It outlives their errors.
verify checks the database, and that it has the keys of its input.
"""
import hashlib
import itertools
import os
import sqlite3
import sys
import time

import lmdb

kind, job, number = sys.argv[1:]


def value(key):
    return hashlib.sha256(key.encode()).digest() * 100


class SQLite:
    def __init__(self):
        self.error = sqlite3.Error
        self.db = sqlite3.connect("db", timeout=5, isolation_level=None)
        for attempt in itertools.count():  # the other process may be doing the same
            try:
                self.db.executescript("""pragma journal_mode=wal; pragma synchronous=normal; pragma wal_autocheckpoint=100;
                    create table if not exists t (key primary key, value)""")
                return
            except sqlite3.OperationalError:
                if attempt == 100:
                    raise
                time.sleep(0.1)

    def put(self, key):
        self.db.execute("insert into t values (?, ?)", (key, value(key)))

    def all(self):
        verdict = self.db.execute("pragma integrity_check").fetchall()
        assert verdict == [("ok",)], verdict
        return dict(self.db.execute("select * from t"))


class LMDB:
    def __init__(self):
        self.error = lmdb.Error
        self.open = lambda: lmdb.open(kind, map_size=64 << 20, writemap=kind == "writemap")
        self.env = self.open()

    def put(self, key):
        self.env = self.env or self.open()
        try:
            with self.env.begin(write=True) as transaction:
                transaction.put(key.encode(), value(key))
        except lmdb.PanicError:  # after a failed sync of its meta page, LMDB must be opened again
            self.env.close()
            self.env = None
            raise

    def all(self):
        with self.env.begin() as transaction:
            return {key.decode(): data for key, data in transaction.cursor()}


database = SQLite() if kind == "sqlite" else LMDB()
if job == "verify":
    stored = database.all()
    wrong = [key for key in sys.stdin.read().split() + list(stored) if stored.get(key) != value(key)]
    sys.exit(f"lost or wrong: {wrong}" if wrong else 0)
for count in itertools.count():
    if os.path.exists(os.environ["STOP"]):
        break
    key = f"{number}-{count}"
    try:
        database.put(key)
        print(key, flush=True)
    except database.error as error:
        if "malformed" in str(error) or "CORRUPTED" in str(error):
            raise
        print(error, file=sys.stderr, flush=True)
    time.sleep(0.1)
