# A Sidekiq job that enqueues its successor, so that its queue keeps its length.
#
#   ruby sidekiq_job.rb QUEUE COUNT          enqueues COUNT jobs
#   sidekiq -r ./sidekiq_job.rb -q QUEUE     prints "done" for each job

require "sidekiq"

$stdout.sync = true

class ChainJob
  include Sidekiq::Worker

  def perform(queue, data)
    ChainJob.set(queue: queue).perform_async(queue, data)
    $stdout.write("done\n")
  end
end

if $PROGRAM_NAME == __FILE__
  queue, count = ARGV
  Array.new(Integer(count)) { [queue, "v" * 128] }.each_slice(1000) do |args|
    Sidekiq::Client.push_bulk("class" => ChainJob, "queue" => queue, "args" => args)
  end
end
