datanode:
  id: dn4
  addr: 127.0.0.1:1
  reserve: 1MiB
  data-dir: [/tmp/TestFirstScreen4099218133/002/data]
