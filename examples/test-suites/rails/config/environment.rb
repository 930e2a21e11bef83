# frozen_string_literal: true

# The part of a Rails application that the tests need: Active Record with a replica, and one model.
require "active_record"
require "yaml"

ActiveRecord::Base.legacy_connection_handling = false # As in a new application.
ActiveRecord::Base.configurations = YAML.load_file("#{__dir__}/database.yml")

class ApplicationRecord < ActiveRecord::Base
  self.abstract_class = true
  connects_to database: { writing: :primary, reading: :replica }
end

class Order < ApplicationRecord
end
