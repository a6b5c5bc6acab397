image: docker.io/library/python:3.13-slim
# The mode of the policies of the web server and of the CronJob. In monitor mode, they also record unlisted shell commands.
mode: protect
migration:
  # The mode of the hook's policy.
  mode: protect
