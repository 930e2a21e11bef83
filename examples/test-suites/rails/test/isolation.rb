# frozen_string_literal: true

module Isolation
  def before_setup
    alter_system "BEGIN TEST"
    super # Loads the fixtures.
  end

  def after_setup
    super
    alter_system "SYNC READER"
  end

  def after_teardown
    super
    alter_system "END TEST"
  end

  # Uses its own connection, because a fault rule never matches the connection that added it.
  def alter_system(statement)
    client = Mysql2::Client.new(ActiveRecord::Base.connection_db_config.configuration_hash)
    client.query("ALTER SYSTEM #{statement}")
  ensure
    client&.close
  end
end
