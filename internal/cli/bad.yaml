datanode:
  colour: red
